package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// newRetiringSite is a site where c has just replaced b, which was cordoned.
func newRetiringSite(t *testing.T) *site {
	s := newSite(t)
	s.Fits["b"] = Fit{Cordoned: true}
	s.after(ReplaceAfter, "a [b c]")
	s.syncs("c")
	s.after(time.Hour, "a [c]")
	s.wantRetiring("[b]")
	delete(s.Fits, "b")
	return s
}

func (s *site) wantRetiring(want string) {
	s.t.Helper()
	if got := fmt.Sprint(s.Dataset.Retiring); got != want {
		s.t.Fatalf("%s are retiring, want %s: %v", got, want, s.Dataset)
	}
}

func TestRetirementEnds(t *testing.T) {
	for name, tt := range map[string]struct {
		happens func(*site)
		want    string
	}{
		"a standby has caught up": {func(s *site) { s.Reports["a"].Overtaken = []string{"b"} }, "a [c]"},
		"no standby is wanted":    {func(s *site) { s.Dataset.Copies = 1 }, "a []"},
		"its machine is removed":  {func(s *site) { s.machines["b"] = Machine{Removed: true} }, "a [c]"},
		"it is needed again":      {func(s *site) { s.machines["c"] = Machine{Removed: true} }, "a [b]"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRetiringSite(t)
			tt.happens(s)
			s.after(0, tt.want)
			s.wantRetiring("[]")
		})
	}
}

func TestDroppedStandbyIsKnownUntilItHasDeletedItsCopy(t *testing.T) {
	s := newRetiringSite(t)
	term := s.Dataset.Term
	s.Reports["b"] = &registry.DatasetReplica{Term: term, PrimaryTerm: term, Primary: "a"} // its first snapshot arrives
	s.after(time.Hour, "a [c]")
	s.wantRetiring("[b]")
	s.Reports["b"] = &registry.DatasetReplica{Term: term}
	if s.after(0, "a [c]"); len(s.Dataset.Dropped) > 0 {
		t.Errorf("it is not forgotten: %v", s.Dataset)
	}
}

func TestReportOfAnEarlierRetirementEndsNoLaterOne(t *testing.T) {
	s := newRetiringSite(t)
	s.Reports["a"].Overtaken = []string{"b"}
	s.Dataset.Standbys = []string{"c", "b"}
	s.Dataset.Dropped = nil
	s.after(time.Hour, "a [c b]")
	s.Reports["a"].Overtaken = nil
	s.after(0, "a [c]")
	s.wantRetiring("[b]")
}

func TestRetiringCopyWinsIfItIsNewer(t *testing.T) {
	s := newRetiringSite(t)
	s.machines["a"] = Machine{Lost: true, Fenced: true}
	s.after(0, "a [c] electing")
	s.votes("c", 8, 3000)
	s.after(time.Second, "a [c] electing")
	s.votes("b", 9, 1000)
	s.after(0, "b [a c]")
}

func TestElectionGoesOnWithoutASilentRetiringMachine(t *testing.T) {
	s := newRetiringSite(t)
	s.machines["a"] = Machine{Lost: true, Fenced: true}
	s.after(0, "a [c] electing")
	s.votes("c", 8, 3000)
	s.after(brokenAfter, "c [a]")
	s.wantRetiring("[b]")
}

func TestLastCloserStaysUntilThePrimaryCountsAnother(t *testing.T) {
	s := newGrantedSite(t)
	s.machines["b"] = Machine{Ready: true, Leaving: true, Drained: true}
	s.after(0, "a [b c]")
	s.Reports["c"] = &registry.DatasetReplica{Term: s.Dataset.Term, Complete: true}
	s.Reports["a"].InSync = []string{"b", "c"}
	s.after(time.Hour, "a [b c]")
	s.follows()
	s.after(0, "a [c]")
}
