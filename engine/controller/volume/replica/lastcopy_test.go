package replica

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestDroppedCopyIsOfferedBeforeEmptyVolumes(t *testing.T) {
	s := newSite(t)
	s.Dataset.Dropped, s.Reports["c"] = []string{"c"}, &registry.DatasetReplica{Complete: true}
	s.machines["a"], s.machines["b"] = Machine{Removed: true}, Machine{Removed: true}
	s.after(0, "a [] electing")
	s.votes("c", 5, 3_600_000)
	s.after(time.Hour, "a [] electing")
	if !strings.Contains(s.Dataset.Waits, "only c has a copy") {
		t.Fatalf("it waits with %q", s.Dataset.Waits)
	}
	s.Dataset.AcceptLoss = true
	s.after(0, "c [d]")
	if !strings.Contains(s.events, "up to 3601 s") {
		t.Errorf("the events are %q", s.events)
	}
}

func TestDrainedCopyStaysWhileItsReplacementIsEmpty(t *testing.T) {
	s := newSite(t)
	s.machines["b"] = Machine{Ready: true, Leaving: true, Drained: true}
	s.Reports["c"] = &registry.DatasetReplica{Term: s.Dataset.Term}
	s.after(time.Hour, "a [b c]")
	s.Reports["a"].InSync = []string{"b", "c"} // from before c lost its disk
	s.after(0, "a [b c]")
	s.Reports["c"].Complete = true
	s.after(0, "a [c]")
}

func TestLastStandbyStaysUntilThePrimaryHasReadItsData(t *testing.T) {
	s := newSite(t)
	primary := s.Reports["a"]
	s.Dataset.Copies, s.Dataset.Standbys, primary.Unverified = 1, []string{"b", "c"}, true
	s.after(time.Hour, "a [b]") // c has no data
	primary.Unverified, primary.Damage = false, `"data/file"`
	s.after(time.Hour, "a [b]")
	primary.Damage = ""
	s.after(0, "a []")
}
