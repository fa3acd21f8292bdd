package replica

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// promotes is an operator's promotion, and the leader's next decision.
func (s *site) promotes() {
	s.Dataset.AcceptLoss = true
	s.Dataset = Decide(s.State).Dataset
}

// newPartedSite is a site whose primary has served since its disk was set back. b has the lost writes.
func newPartedSite(t *testing.T) *site {
	s := newConfirmingSite(t)
	s.Dataset.Confirming.Standbys = nil
	s.Reports["a"].InSync = nil
	s.Reports["a"].Line = "1.1.5/a/100 1.1.50/b/400"
	s.Reports["a"].SetBack = &registry.SetBack{Standby: "b", ServedMs: 30_000}
	s.Reports["b"].Line = "1.1.9/a/200"
	s.after(0, "a [b]")
	s.wantWaits("to go on with b: clusterctl volume promote data")
	return s
}

// newSiteThatChoseItsStandby is a parted site in its election, in which only a has answered.
func newSiteThatChoseItsStandby(t *testing.T) *site {
	s := newPartedSite(t)
	s.promotes()
	s.votes("a", 50, 0)
	return s
}

func TestChosenCopyWinsThoughThePrimaryAnswersFirst(t *testing.T) {
	s := newSiteThatChoseItsStandby(t)
	s.after(time.Hour, "a [b] to b electing")
	s.promotes()
	s.votes("b", 9, 3_600_000)
	s.after(0, "b [a]")
	s.says(s.events, "the copy on b takes over from a")
}

func TestRejectedBranchDoesNotWinThroughAThirdCopy(t *testing.T) {
	s := newPartedSite(t)
	s.addsStandby("c")
	s.Reports["c"].Line = s.Reports["a"].Line
	s.promotes()
	s.Reports["a"] = &registry.DatasetReplica{Term: s.Dataset.Term}
	s.votes("b", 9, 90_000)
	s.votes("c", 50, 1000)
	s.after(0, "b [a c]")
}

func TestChoiceOutlastsAStallWhileTheUnitsStop(t *testing.T) {
	s := newPartedSite(t)
	s.Reports["a"].SetBack.InUse = true
	s.promotes()
	s.stalls()
	s.after(0, "a [b] to b electing")
	s.machines["b"] = Machine{Lost: true, Fenced: true}
	s.Reports["a"].Stall = nil
	s.votes("a", 50, 0)
	s.after(time.Minute, "a [b] electing")
}

func TestChoiceOfAStandbyIsNoConsentToTheOlderCopy(t *testing.T) {
	const offer = "go on with the older data: clusterctl volume promote data"
	for name, happens := range map[string]func(*site){
		"it dies":            func(s *site) { s.machines["b"] = Machine{Lost: true, Fenced: true} },
		"its pool is broken": func(s *site) { s.breaks("b") },
		"its pool is empty":  func(s *site) { s.Reports["b"] = &registry.DatasetReplica{Term: s.Dataset.Term} },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSiteThatChoseItsStandby(t)
			happens(s)
			s.after(time.Hour, "a [b] electing")
			s.wantWaits(offer)
			s.promotes()
			if s.Dataset.Primary != "a" || s.Dataset.InElection() {
				t.Errorf("a second promotion has no effect: %v", s.Dataset)
			}
		})
	}
}

func (s *site) stalls() {
	s.Reports["a"].Stall = &registry.Stall{Cause: registry.StallCause_STALL_DISK}
}

// addsStandby adds a complete copy that is not in sync.
func (s *site) addsStandby(id string) {
	s.Dataset.Copies++
	s.Dataset.Standbys = append(s.Dataset.Standbys, id)
	s.Reports[id] = &registry.DatasetReplica{Term: s.Dataset.Term, Complete: true}
}

// newSiteThatGaveUpItsPrimary is a site whose stalled primary an operator has replaced.
func newSiteThatGaveUpItsPrimary(t *testing.T, furtherStandbys ...string) *site {
	s := newSite(t)
	for _, id := range furtherStandbys {
		s.addsStandby(id)
	}
	s.stalls()
	s.promotes()
	return s
}

func TestPromotionTakesTheNewestCopyThoughAnOlderOneAnswersFirst(t *testing.T) {
	s := newSiteThatGaveUpItsPrimary(t, "c")
	s.votes("c", 2, 3_600_000)
	s.after(time.Second, "a [b c] to b electing")
	s.votes("b", 9, 120_000)
	s.after(0, "b [a c]")
}

func TestPromotionGoesOnWithoutStandbysThatNeverAnswer(t *testing.T) {
	s := newSiteThatGaveUpItsPrimary(t, "c", "d")
	s.votes("b", 9, 120_000)
	s.after(brokenAfter-time.Second, "a [b c d] to b electing")
	s.after(time.Second, "b [a c d]")
}

func TestOlderCopyNeedsASecondPromotion(t *testing.T) {
	for name, happens := range map[string]func(*site){
		"the current standby reboots":       func(s *site) { s.machines["b"] = Machine{} },
		"the current standby never answers": func(*site) {},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSiteThatGaveUpItsPrimary(t, "c")
			s.votes("c", 2, 3_600_000)
			happens(s)
			s.after(time.Minute, "a [b c] electing")
			s.promotes()
			if s.Dataset.Primary != "c" {
				t.Errorf("want the holder c, got %v", s.Dataset)
			}
		})
	}
}

func TestPromotionForAStallGivesNoVolumeUp(t *testing.T) {
	s := newSiteThatGaveUpItsPrimary(t)
	s.Reports["a"] = &registry.DatasetReplica{Term: s.Dataset.Term}
	s.Reports["b"] = &registry.DatasetReplica{Term: s.Dataset.Term}
	s.says(Decide(s.State).Dataset.GetWaits(), "no machine has a copy")
}

func TestPromotionEndsWithTheStallThatItWasFor(t *testing.T) {
	s := newSite(t)
	s.Manual = true
	s.promotes()
	s.stalls()
	s.after(time.Hour, "a [b]")
}
