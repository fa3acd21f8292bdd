package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// newGrantedSite is a site whose primary runs on the promises of b, with the short deadline.
func newGrantedSite(t *testing.T) *site {
	s := newSite(t)
	s.Reports["b"].HearsPrimary = true
	s.Granted = []string{"db.service"}
	s.after(0, "a [b]")
	s.follows()
	return s
}

// follows is the primary's report of the present grant.
func (s *site) follows() {
	s.Reports[s.Dataset.Primary].GrantNumber = s.Dataset.Grant.Number
	s.Dataset = Decide(s.State).Dataset
}

func (s *site) wantWaits(text string) {
	if s.t.Helper(); !strings.Contains(s.Dataset.Waits, text) {
		s.t.Fatalf("it does not wait for %q: %v", text, s.Dataset)
	}
}

// dies lets the primary die, and its short deadline pass.
func (s *site) dies() {
	s.machines["a"], s.Reports["b"].HearsPrimary = Machine{Lost: true}, false
}

func TestNoElectionWhileAllStandbysHearThePrimary(t *testing.T) {
	s := newGrantedSite(t)
	s.machines["a"] = Machine{Lost: true, Fenced: true}
	if s.after(time.Hour, "a [b]"); !s.Dataset.RunsOnGrant() {
		t.Errorf("the record does not say so: %v", s.Dataset)
	}
	for name, change := range map[string]func(*site){
		"b no longer hears it": func(s *site) { s.Reports["b"].HearsPrimary = false },
		"b is lost, too":       func(s *site) { s.machines["b"] = Machine{Lost: true} },
		"an operator promotes": func(s *site) { s.Dataset.AcceptLoss = true },
		"it is confirmed dead": func(s *site) { s.machines["a"] = Machine{Lost: true, Fenced: true, Confirmed: true} },
	} {
		t.Run(name, func(t *testing.T) {
			s := newGrantedSite(t)
			s.machines["a"] = Machine{Lost: true, Fenced: true}
			change(s)
			s.after(0, "a [b] electing")
		})
	}
}

func TestElectionWaitsForBothSourcesOfTheLease(t *testing.T) {
	s := newGrantedSite(t)
	s.dies()
	s.machines["a"] = Machine{Lost: true, GrantedFor: time.Second}
	if next := Decide(s.State); next.Dataset.InElection() || next.Again != time.Second {
		t.Fatalf("before the registry's deadline: again in %v, %v", next.Again, next.Dataset)
	}
	s.dies()
	s.after(0, "a [b] electing")
	s.votes("b", 9, 3000)
	s.Reports["b"].Promised = true
	s.after(time.Minute, "a [b] electing")
	s.wantWaits("b waits until its last promise to a has ended")
	s.Reports["b"].Promised = false
	s.after(0, "b [a]")
	if s.Dataset.Deposed != "a" || !slices.Equal(s.Dataset.DeposedUnits, s.Granted) || s.Dataset.Grant.Open {
		t.Errorf("after the promotion: %v", s.Dataset)
	}
	delete(s.machines, "a")
	if s.after(0, "b [a]"); s.Dataset.Deposed != "" || !slices.Equal(s.Dataset.Grant.Closers, []string{"a"}) {
		t.Errorf("after its return: %v", s.Dataset)
	}
}

func TestShortWaitOnlyForAPrimaryThatUsesTheShortDeadline(t *testing.T) {
	for name, prepare := range map[string]func(*site){
		"its unit was started without a grant": func(s *site) { s.Granted = nil },
		"it has Fencing=manual":                func(s *site) { s.Manual = true },
		"it has not reported a new grantor": func(s *site) {
			s.machines["b"] = Machine{Lost: true}
			s.after(0, "a [b]")
			s.follows()
			delete(s.machines, "b")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newGrantedSite(t)
			prepare(s)
			s.after(0, "a [b]")
			s.dies()
			s.after(time.Hour, "a [b]")
			s.machines["a"] = Machine{Lost: true, Fenced: true}
			s.after(0, "a [b] electing")
		})
	}
}

// TestPrimaryAndStandbyMayBeCutOffTogether has c join just as a and b are lost, so that a doesn't ask it.
func TestPrimaryAndStandbyMayBeCutOffTogether(t *testing.T) {
	for name, ends := range map[string]func(*site){
		"the holder is confirmed dead":  func(s *site) { s.machines["a"] = Machine{Lost: true, Fenced: true, Confirmed: true} },
		"the standby is confirmed dead": func(s *site) { s.machines["b"] = Machine{Lost: true, Fenced: true, Confirmed: true} },
		"the standby returns":           func(s *site) { delete(s.machines, "b"); s.votes("b", 1, 3000) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newGrantedSite(t)
			s.Dataset.Copies = 3
			s.Reports["c"] = &registry.DatasetReplica{Complete: true}
			s.after(0, "a [b c]")
			s.machines["a"], s.machines["b"] = Machine{Lost: true, Fenced: true}, Machine{Lost: true, Fenced: true}
			s.after(0, "a [b c] electing")
			s.votes("c", 9, 3000)
			s.Dataset.AcceptLoss = true
			s.after(time.Hour, "a [b c] electing")
			s.wantWaits("clusterctl machine confirm-dead a")
			ends(s)
			s.after(0, "c [a b]")
		})
	}
}

func TestRestoreFromBackupsWaitsForAnOpenGrant(t *testing.T) {
	s := newGrantedSite(t)
	s.machines["a"], s.machines["b"] = Machine{Lost: true, Fenced: true}, Machine{Lost: true, Fenced: true}
	s.Dataset.Rescue = &registry.Rescue{}
	if s.after(time.Hour, "a [b] electing"); !strings.Contains(s.Dataset.Rescue.Obstacle, "confirm-dead a") {
		t.Fatalf("the obstacle is %q", s.Dataset.Rescue.Obstacle)
	}
	s.machines["a"] = Machine{Lost: true, Fenced: true, Confirmed: true}
	s.after(0, "a [b c] electing")
}

func TestLossCountsTheTimeOnAGrant(t *testing.T) {
	s := newGrantedSite(t)
	s.dies()
	s.machines["a"] = Machine{Lost: true, Fenced: true, Silent: 10 * time.Minute, FencesWithin: 15 * time.Second}
	s.after(0, "a [b] electing")
	s.votes("b", 9, 600_000) // its streams have failed all the time, and the primary's report is as old
	s.Reports["b"].UnheardMs = 4000
	s.after(0, "a [b] electing")
	s.wantWaits("up to 603 s of writes are lost")
}

func newConfirmingSite(t *testing.T) *site {
	s := newGrantedSite(t)
	s.Dataset.ConfirmsFor, s.Reports["a"].Boot, s.Reports["b"].Boot = []string{"web.service"}, "a1", "b1"
	s.after(0, "a [b]")
	return s
}

func TestStretchEndsWhenAWriteMayBeLost(t *testing.T) {
	for name, tt := range map[string]struct {
		happens func(*site)
		ends    bool
		want    string // the boot and the list
	}{
		"nothing": {func(s *site) { s.after(time.Hour, "a [b]") }, false, "a1 [b]"},
		"its unit is renamed": {func(s *site) {
			s.Dataset.ConfirmsFor = nil
			s.after(10*time.Second, "a [b]")
			s.Dataset.ConfirmsFor = []string{"web.service"}
			s.after(time.Hour, "a [b]")
		}, false, "a1 [b]"},
		"its route is gone for good": {func(s *site) { s.Dataset.ConfirmsFor = nil; s.after(time.Minute, "a [b]") }, true, " []"},
		"the holder reboots":         {func(s *site) { s.Reports["a"].Boot = "a2"; s.after(0, "a [b]") }, true, "a2 [b]"},
		"a hand-over": {func(s *site) {
			s.Dataset.MoveTo, s.Reports["a"].CaughtUp, s.Reports["a"].HandedOver = "b", "b", "1.1.9.00000000"
			s.after(0, "b [a]")
		}, false, "b1 [a]"},
		"a hand-over to a machine that reports no boot": {func(s *site) {
			s.Reports["b"].Boot = ""
			s.Dataset.MoveTo, s.Reports["a"].CaughtUp, s.Reports["a"].HandedOver = "b", "b", "1.1.9.00000000"
			s.after(0, "b [a]")
			s.Reports["b"].Term = s.Dataset.Term
			s.after(0, "b [a]")
		}, true, " [a]"},
		"a failover": {func(s *site) {
			s.dies()
			s.after(0, "a [b] electing")
			s.votes("b", 9, 3000)
			s.after(0, "b [a c]")
		}, true, "b1 []"},
		"an election that the holder wins": {func(s *site) {
			s.dies()
			s.after(0, "a [b] electing")
			delete(s.machines, "a")
			s.votes("a", 9, 0)
			s.votes("b", 9, 3000)
			s.after(0, "a [b]")
		}, false, "a1 [b]"},
		"the holder reports no boot": {func(s *site) {
			s.Reports["a"].Boot = ""
			s.after(0, "a [b]")
		}, true, " [b]"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newConfirmingSite(t)
			before := s.Dataset.Stretch
			tt.happens(s)
			got := fmt.Sprint(s.Dataset.StretchBoot, " ", s.Dataset.Confirming.GetStandbys())
			if ended := s.Dataset.Stretch != before; before == 0 || ended != tt.ends || got != tt.want {
				t.Errorf("from stretch %d to %d, with %q", before, s.Dataset.Stretch, got)
			}
		})
	}
}

func TestStandbyThatWasExcusedNeedsAnOperator(t *testing.T) {
	s := newConfirmingSite(t)
	s.Reports["a"].Confirming = &registry.Confirming{Number: 8}
	s.after(0, "a [b]")
	s.Reports["a"].Confirming = &registry.Confirming{Number: 7, Standbys: []string{"b"}} // a report that was on its way
	s.after(0, "a [b]")
	s.dies()
	s.after(0, "a [b] electing")
	s.votes("b", 9, 3000)
	s.after(time.Hour, "a [b] electing")
	s.wantWaits("may lack writes that callers saw confirmed")
	s.Dataset.AcceptLoss = true
	if s.after(0, "b [a c]"); strings.Contains(s.events, "none that the ingress has confirmed") {
		t.Errorf("the event is %q", s.events)
	}
}

func TestPromiseBindsAlthoughThePrimaryIsConfirmedDead(t *testing.T) {
	for name, epoch := range map[string]uint64{"in an election": 1, "after a restore": 2} {
		t.Run(name, func(t *testing.T) {
			s := newGrantedSite(t)
			s.Epoch, s.machines["a"] = epoch, Machine{Lost: true, Fenced: true, Confirmed: true}
			s.after(0, "a [b] electing")
			s.votes("b", 9, 3000)
			s.Dataset.AcceptLoss, s.Reports["b"].Promised = true, true
			s.after(0, "a [b] electing")
			s.wantWaits("b waits until its last promise to a has ended")
			s.Reports["b"].Promised = false
			s.after(0, "b [a]")
		})
	}
}

func TestPromotionIsForgottenWhenThePrimaryReturns(t *testing.T) {
	s := newGrantedSite(t)
	s.machines["a"] = Machine{} // suspected
	s.after(0, "a [b]")
	s.Dataset.AcceptLoss = true
	s.after(0, "a [b]")
	delete(s.machines, "a")
	s.after(time.Hour, "a [b]")
	s.machines["a"] = Machine{Lost: true, Fenced: true}
	s.after(time.Hour, "a [b]")
}

// The primary hears of no stop, so only the end of its grant stops the unit.
func TestOperatorEndsTheGrantOfAStoppedUnit(t *testing.T) {
	s := newGrantedSite(t)
	s.Wanted, s.machines["a"] = false, Machine{Lost: true, Fenced: true}
	s.after(time.Hour, "a [b]")
	s.Dataset.AcceptLoss = true
	s.after(0, "a [b] electing")
}

// A stored record can have the grant and the stretch of an earlier term.
func TestGrantOfAnEarlierTerm(t *testing.T) {
	inLaterTerm := func(t *testing.T, primary, standby string) *site {
		s := newConfirmingSite(t)
		s.Dataset.Grant.Open = false // an election had closed it
		term := &registry.Term{Epoch: 1, Count: 3}
		s.Dataset.Term, s.Dataset.Primary, s.Dataset.Standbys = term, primary, []string{standby}
		return s
	}
	t.Run("the same holder asks for promises again", func(t *testing.T) {
		s := inLaterTerm(t, "a", "b")
		s.dies()
		s.after(0, "a [b] electing")
		s.votes("b", 9, 3000)
		s.Reports["b"].Promised = true
		s.after(0, "a [b] electing")
		s.wantWaits("b waits until its last promise")
	})
	t.Run("another holder has the long deadline", func(t *testing.T) {
		s := inLaterTerm(t, "b", "a")
		s.machines["b"] = Machine{Lost: true}
		s.after(time.Hour, "b [a]")
	})
	t.Run("another holder begins a stretch", func(t *testing.T) {
		s := inLaterTerm(t, "b", "a")
		before := s.Dataset.Stretch
		s.Now, s.Reports["b"].Term = time.Unix(0, 0), s.Dataset.Term // this leader's clock is behind, too
		s.after(0, "b [a]")
		if d := s.Dataset; d.Stretch <= before || len(d.Confirming.Standbys) > 0 {
			t.Errorf("after stretch %d: %v", before, d)
		}
	})
}

func TestElectionPassesOnlyASilentStandbyThatWasBehind(t *testing.T) {
	for name, tt := range map[string]struct {
		inSync        []string
		problem, want string
	}{
		"it was full":             {[]string{"b"}, "no space", "b [a c]"},
		"it was still in sync":    {[]string{"b", "c"}, "no space", "a [b c] electing"},
		"it was catching up":      {[]string{"b"}, "", "a [b c] electing"},
		"the other was no better": {nil, "no space", "a [b c] electing"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.Dataset.Copies = 3
			s.after(0, "a [b c]")
			s.syncs("c")
			s.Reports["a"].InSync, s.Reports["a"].StandbyProblems = tt.inSync, map[string]string{"c": tt.problem}
			s.machines["a"] = Machine{Lost: true, Fenced: true}
			s.after(0, "a [b c] electing")
			s.votes("b", 9, 3000)
			s.after(brokenAfter-time.Second, "a [b c] electing")
			s.after(time.Second, tt.want)
		})
	}
}
