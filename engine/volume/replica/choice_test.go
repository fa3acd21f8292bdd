package replica

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// newSiteThatChoseItsStandby is a site whose holder has served since its disk was set back. An
// operator has chosen the copy on b, and only a has answered in the election.
func newSiteThatChoseItsStandby(t *testing.T) *site {
	s := newConfirmingSite(t)
	s.Dataset.Confirming.Standbys = nil
	s.Reports["a"].InSync = nil
	s.Reports["a"].Line = "1.1.5/a/0 1.1.50/b/0"
	s.Reports["a"].SetBack = &registry.SetBack{Standby: "b", ServedMs: 30_000}
	s.Reports["b"].Line = "1.1.9/a/0"
	s.after(0, "a [b]")
	s.wantWaits("to go on with b: clusterctl volume promote data")
	s.Dataset.AcceptLoss = true
	s.Dataset = Decide(s.State).Dataset
	s.votes("a", 50, 0)
	return s
}

func TestChosenCopyWinsThoughTheHolderAnswersFirst(t *testing.T) {
	s := newSiteThatChoseItsStandby(t)
	s.after(time.Second, "a [b] to b electing")
	s.votes("b", 9, 60_000)
	s.after(0, "b [a]")
	s.says(s.events, "the copy on b takes over from a")
}

func TestChoiceOfAStandbyIsNoConsentToTheOlderCopy(t *testing.T) {
	const offer = "go on with the older data: clusterctl volume promote data"
	for name, tt := range map[string]struct {
		happens func(*site)
		waits   string
	}{
		"it dies":            {func(s *site) { s.machines["b"] = Machine{Lost: true, Fenced: true} }, offer},
		"its pool is broken": {func(s *site) { s.breaks("b") }, offer},
		"its pool is empty":  {func(s *site) { s.Reports["b"] = &registry.DatasetCopy{Term: s.Dataset.Term} }, offer},
		"it never reports":   {func(*site) {}, "b has not reported its copy yet"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSiteThatChoseItsStandby(t)
			tt.happens(s)
			s.after(time.Hour, "a [b] electing")
			s.wantWaits(tt.waits)
			s.Dataset.AcceptLoss = true
			s.Dataset = Decide(s.State).Dataset
			if s.Dataset.Holder != "a" || s.Dataset.InElection() {
				t.Errorf("a second promotion has no effect: %v", s.Dataset)
			}
		})
	}
}

// newSiteThatGaveUpItsHolder is a site whose stalled holder an operator has replaced. Only c, which
// is far behind b, has answered in the election.
func newSiteThatGaveUpItsHolder(t *testing.T) *site {
	s := newSite(t)
	s.Dataset.Copies = 3
	s.Dataset.Standbys = []string{"b", "c"}
	s.Reports["c"] = &registry.DatasetCopy{Term: s.Dataset.Term, Complete: true}
	s.Reports["a"].Stall = &registry.Stall{Cause: registry.StallCause_STALL_DISK}
	s.Dataset.AcceptLoss = true
	s.Dataset = Decide(s.State).Dataset
	s.votes("c", 2, 3_600_000)
	return s
}

func TestPromotionTakesTheNewestCopyThoughAnOlderOneAnswersFirst(t *testing.T) {
	s := newSiteThatGaveUpItsHolder(t)
	s.after(time.Second, "a [b c] electing")
	s.votes("b", 9, 1000)
	s.Dataset = Decide(s.State).Dataset
	if s.Dataset.Holder != "b" {
		t.Errorf("want the holder b, got %v", s.Dataset)
	}
}

func TestPromotionGoesOnWithoutAStandbyThatNeverAnswers(t *testing.T) {
	s := newSiteThatGaveUpItsHolder(t)
	s.after(brokenAfter-time.Second, "a [b c] electing")
	s.after(time.Second, "c [a b]")
}
