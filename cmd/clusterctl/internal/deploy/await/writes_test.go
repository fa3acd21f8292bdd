package await

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/ingress"
)

func TestWaitsUntilRoutesTakeWrites(t *testing.T) {
	type row = []ingress.RouteState // one for each second; the last one stays
	well := ingress.RouteState{Name: "a.org"}
	merging := ingress.RouteState{Name: "a.org", Pause: "they are apart; wait"}
	restarting := ingress.RouteState{Name: "a.org", Problem: "web is starting"}
	alone := ingress.RouteState{Name: "a.org", Pause: "it has no standby; add a machine", PauseLasts: true}
	for _, tt := range []struct {
		name   string
		states row
		takes  bool
		lasts  time.Duration
	}{
		{"no pause", row{well}, true, 0},
		{"a merge with a restart", row{merging, restarting, merging, well}, true, 3 * time.Second},
		{"a long merge", row{merging}, false, pauseWaitMax},
		{"no second machine", row{alone}, false, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var said strings.Builder
				p := &cli.Program{Stdout: io.Discard, Stderr: &said, Getenv: func(string) string { return "" }}
				began := time.Now()
				takes := new(Flags).awaitWrites(t.Context(), p, func() (row, error) {
					return row{tt.states[min(int(time.Since(began).Seconds()), len(tt.states)-1)]}, nil
				})
				warns := strings.Contains(said.String(), "a.org takes no writes")
				if takes != tt.takes || warns == takes || time.Since(began) != tt.lasts {
					t.Errorf("takes writes: %t, after %v; it said:\n%s", takes, time.Since(began), &said)
				}
			})
		})
	}
}
