package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// withoutStandby is a site whose only copy is on a, and for which a restore asks for another primary.
func withoutStandby(t *testing.T, a Machine) *site {
	s := newSite(t)
	s.Dataset.Copies, s.Dataset.Standbys, s.Dataset.Rescue, s.Wanted = 1, nil, &registry.Rescue{}, false
	s.machines["a"] = a
	delete(s.Reports, "b")
	return s
}

func TestRescuerTakesOverOnlyWithTheBackups(t *testing.T) {
	for _, a := range []Machine{{}, {Fenced: true}, {Removed: true}, {Ready: true}} {
		s := withoutStandby(t, a)
		if a.Ready {
			s.breaks("a")
			s.Fits["a"] = Fit{Misfit: "has no pool"}
		}
		s.after(time.Hour, "a [b]")
		s.Dataset.Rescue.Ready = true
		s.after(0, "b []")
		if d := s.Dataset; d.Started || d.Origin != "" || d.Rescue != nil || slices.Contains(d.Dropped, "a") == a.Removed {
			t.Errorf("after the loss of %+v: %v", a, d)
		}
	}
}

func TestPrimaryThatReturnsBeforeTheTakeOverKeepsItsVolumes(t *testing.T) {
	s := withoutStandby(t, Machine{Fenced: true})
	s.after(0, "a [b]")
	s.Dataset.Rescue.Ready, s.machines["a"] = true, Machine{Ready: true}
	s.after(0, "a []")
}

func TestRescueWaitsForAMachineThatFits(t *testing.T) {
	s := withoutStandby(t, Machine{Fenced: true})
	s.Fits = map[string]Fit{"b": {Misfit: "small"}, "c": {Misfit: "small"}, "d": {Misfit: "small"}}
	s.after(0, "a []")
	s.says(s.Dataset.Rescue.Obstacle, "no machine")
	delete(s.Fits, "d")
	s.after(0, "a [d]")
}

func TestRescueAfterARestoreOfTheRegistry(t *testing.T) {
	s := withoutStandby(t, Machine{Ready: true})
	s.Epoch, s.Dataset.Rescue = 2, &registry.Rescue{Machine: "b", Ready: true} // that of an earlier operation
	clear(s.Reports)
	s.after(0, "a [] electing")

	s.Dataset.Rescue = &registry.Rescue{Ready: true}
	s.after(0, "a [] electing")
	s.says(s.Dataset.Rescue.Obstacle, "a has not reported")

	s.Reports["a"] = &registry.DatasetReplica{Term: s.Dataset.Term}
	s.Reports["c"] = &registry.DatasetReplica{Complete: true}
	s.after(0, "a [] electing")
	s.says(s.Dataset.Rescue.Obstacle, "c has a copy")

	delete(s.Reports, "c")
	s.after(0, "a []") // on its new disk
}
