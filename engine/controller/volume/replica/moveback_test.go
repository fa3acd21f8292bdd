package replica

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestVolumeReturnsToTheOnlyControlMachine(t *testing.T) {
	for name, tt := range map[string]struct {
		isPair        bool
		before, later string // an operator's moves
		want          string
	}{
		"after a drain":         {isPair: true, want: "b [a] to a"},
		"in a larger cluster":   {want: "b [a]"},
		"an operator moved it":  {isPair: true, before: "b", want: "b [a]"},
		"an operator leaves it": {isPair: true, later: "b", want: "b [a]"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.machines["a"] = Machine{Ready: true, Leaving: true, LeadsPair: tt.isPair}
			s.Dataset.MoveTo = tt.before
			s.Reports["a"].CaughtUp = "b"
			s.Reports["a"].HandedOver = "1.1.5.00000000"
			s.after(0, "b [a]")
			s.Reports["b"] = &registry.DatasetReplica{Term: s.Dataset.Term, Live: s.Dataset.Term}
			s.syncs("a")
			s.after(time.Hour, "b [a]")
			s.Dataset.MoveTo = tt.later
			s.machines["a"] = Machine{Ready: true, LeadsPair: tt.isPair}
			s.after(returnAfter/2, "b [a]")
			s.after(returnAfter, tt.want)
		})
	}
}
