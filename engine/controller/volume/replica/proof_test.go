package replica

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// newProvenSite is a confirming site whose primary has seen b in its present boot.
func newProvenSite(t *testing.T) *site {
	s := newConfirmingSite(t)
	s.Reports["b"].SeenBoot = "b1"
	return s
}

func TestEventSaysWhatIsKnownOfConfirmedWrites(t *testing.T) {
	for words, change := range map[string]func(*site){
		"none that the ingress has confirmed": func(*site) {},
		"only if no disk was reverted":        func(s *site) { s.Reports["b"].Boot = "b2" },
		"keys did not go back":                func(s *site) { s.Beside = []string{"keys"} },
		"a renamed file":                      func(s *site) { s.Reports["a"].FlushProblem = "cause; fix" },
	} {
		s := newProvenSite(t)
		change(s)
		s.dies()
		s.after(0, "a [b] electing")
		s.votes("b", 9, 3000)
		s.after(0, "b [a c]")
		s.says(s.events, words)
	}
}

func TestNewCopyGoesIfTheOldStandbyCatchesUpFirst(t *testing.T) {
	s := newProvenSite(t)
	s.Reports["a"].Failing = []string{"b"}
	s.after(time.Second, "a [b]")
	s.after(time.Hour, "a [b c]")
	s.Reports["a"].Failing = nil
	s.after(0, "a [b]")
}

func TestBrokenPoolsDontEndTheSearchForAStandby(t *testing.T) {
	s := newProvenSite(t)
	s.breaks("b")
	s.after(time.Minute, "a [b c]")
	s.Reports["c"] = &registry.DatasetReplica{}
	s.breaks("c")
	s.after(time.Minute, "a [b c d]")
}

func TestLastStandbyOfAlwaysRebootsAfterItsRelief(t *testing.T) {
	s := newProvenSite(t)
	s.machines["b"] = Machine{Ready: true, Leaving: true}
	s.after(0, "a [b]")
	s.says(BeforeReboot(s.State, "b"), "")
	s.Dataset.ConfirmsAlways = true
	s.says(BeforeReboot(s.State, "b"), "another standby")
	s.after(0, "a [b c]")
	s.says(BeforeReboot(s.State, "b"), "another standby")
	s.syncs("c")
	s.after(0, "a [c]")
	s.says(BeforeReboot(s.State, "b"), "")
}

func TestWitnessThatTakesNoSnapshotsIsReplacedOnceItWasCompared(t *testing.T) {
	s := newProvenSite(t)
	s.Dataset.ConfirmsAlways = true
	s.Reports["a"].Boot = "a2"
	s.Reports["a"].InSync = nil
	s.breaks("b")
	s.after(time.Hour, "a [b]")
	s.Reports["a"].Compared = []string{"b"}
	s.after(goneAfter, "a [b c]")
}

func TestOnlyAWrittenAlwaysLiftsTheLimitOnLag(t *testing.T) {
	for isImplied, want := range map[bool]string{false: "b [a c]", true: "a [b] electing"} {
		s := newProvenSite(t)
		s.Dataset.ConfirmsAlways = true
		s.Dataset.ConfirmsImplied = isImplied
		s.dies()
		s.after(0, "a [b] electing")
		s.votes("b", 9, (2 * time.Minute).Milliseconds())
		s.after(0, want)
		if isImplied {
			s.says(s.Dataset.Waits, "further behind than MaxLoss=1m")
		}
	}
}
