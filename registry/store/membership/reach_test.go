package membership_test

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/membership"
)

func TestAMachineThatAcceptsNoConnections(t *testing.T) {
	for _, row := range []struct{ name, machines, members, want string }{
		{"gets no vote, and the copy goes to another", "m1 m2 m3", "m1", "write record of copy-m3"},
		{"gets no copy", "m1 m2", "m1", "nothing"},
		{"is passed over", "m1 m2 m3 m4", "m1", "add learner m3"},
		{"even if it was promoted", "m1 m2+ m3 m4", "m1 m3 m4", "nothing"},
		{"replaces nobody", "m1 m2 m3_ m4", "m1 m3 m4", "nothing"},
		{"keeps the vote that it has", "m1 m2 m3 m4", "m1 m2 m3", "nothing"},
	} {
		s := state(3, row.machines, row.members, row.members)
		for i := range s.Machines {
			s.Machines[i].Copy = &registry.LearnerReport{}
		}
		s.Machines[1].Unreachable = true
		if step, why := membership.Plan(s); step.String() != row.want {
			t.Errorf("%s: got %s: %s", row.name, step, why)
		}
		if why := membership.Obstacle(s, "m2", registry.Choice_PROMOTED); !strings.Contains(why, "m2 accepts no incoming connections") {
			t.Errorf("%s: the obstacle to its promotion is %q", row.name, why)
		}
	}
}
