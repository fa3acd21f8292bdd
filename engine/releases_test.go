package engine

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// A backup's release may have ended long ago, so it must not change the units that run now.
func TestRelease_EndsAfterRestore(t *testing.T) {
	for restored, want := range map[registry.Revision]string{1: registry.UnitKey("load@0.service"), 2: "restored or recovered", 3: "restored or recovered"} {
		s := newBenchSet(t)
		s.propose(1, "[Service]\nExecStart=/bin/true\n")
		s.x.RestoredAt = restored // the set is at revision 2
		var got string
		for _, c := range s.x.decided(s.now) {
			got += c.Ops[0].Key + " " + c.Reason + "\n"
		}
		if !strings.Contains(got, want) || strings.Count(got, "\n") != 1 || strings.HasPrefix(got, registry.SetKey("load")) != (restored > 1) {
			t.Errorf("restored at revision %d: got %q, want only %q", restored, got, want)
		}
	}
}
