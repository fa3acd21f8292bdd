package machinecmd

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

func TestRoleChangeAwaitsTheReplacedMachine(t *testing.T) {
	control := api.Machine{ID: "old", State: "alive", Member: true, Gate: "old:7422"}
	off := api.Machine{ID: "old", State: "dead", Member: true, Gate: "old:7422"}
	promoted := api.Machine{ID: "new", State: "alive", Member: true, Gate: "new:7422"}
	for _, row := range []struct {
		name          string
		was, is       api.Machine
		atOnce, later bool
	}{
		{"it is still a member", control, control, false, false},
		{"it has not noticed its removal", control, api.Machine{ID: "old", State: "alive", Gate: "old:7422"}, false, true},
		{"its lease has lapsed", control, api.Machine{ID: "old", State: "suspect"}, false, true},
		{"it is an ordinary machine", control, api.Machine{ID: "old", State: "alive"}, true, true},
		{"it was off before", off, api.Machine{ID: "old", State: "dead", Gate: "old:7422"}, true, true},
	} {
		before, after := []api.Machine{row.was, {ID: "new", State: "alive"}}, []api.Machine{row.is, promoted}
		for _, change := range []roleChange{{before: before, machine: promoted, control: true}, {before: before, machine: row.was}} {
			began := time.Unix(1, 0)
			atOnce, later := change.isOver(after, began), change.isOver(after, began.Add(handoverMax))
			if atOnce != row.atOnce || later != row.later {
				t.Errorf("%s, promotion %v: over at once %v, later %v; want %v, %v", row.name, change.control, atOnce, later, row.atOnce, row.later)
			}
		}
	}
}
