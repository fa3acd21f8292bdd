package inspect

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

func TestStatusClaimsNoQuorumThatIsLost(t *testing.T) {
	for _, tt := range []struct {
		states string
		stale  time.Duration
		want   string
	}{
		{"alive alive alive", 0, "3 of 3 alive (a, b, c); nobody leads\n      Units: none"},
		{"alive alive dead", 0, "; one more failure loses the quorum"},
		{"alive dead dead", 0, "leads; too few for a quorum\n"},
		{"alive alive alive", time.Minute, "last known: 3 alive\n    Control: no quorum answers (a, b, c)\n      Units: last known:"},
	} {
		list := api.Machines{Stale: tt.stale}
		for i, state := range strings.Fields(tt.states) {
			list.Machines = append(list.Machines, api.Machine{Hostname: "abc"[i : i+1], Member: true, State: state})
		}
		if got := countLines(list, nil); !strings.Contains(got, tt.want) {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}
