package unitcmd

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/registry/calls/strict"
)

func TestGuardsAreUnconfirmedIfTheClusterFailsAfterTheChange(t *testing.T) {
	for isStrict, want := range map[bool]int{true: api.ExitUnconfirmed, false: 0} {
		var isChanged atomic.Bool
		client := api.Within("control", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", api.MediaJSON)
			switch {
			case isChanged.Load():
				w.WriteHeader(http.StatusInternalServerError)
			case strings.HasSuffix(r.URL.Path, strict.GetCall.Path):
				_ = json.NewEncoder(w).Encode(strict.State{Strict: isStrict})
			default:
				isChanged.Store(true)
				_ = json.NewEncoder(w).Encode(api.Applied{})
			}
		}))
		defer client.Close()
		u := update{p: cli.NewWithClient(client, nil, io.Discard), client: client, verb: "submit", mayHaveGuard: true}
		u.accepted = func(api.Applied) []deploy.Goal { return nil }
		if err := u.send(t.Context(), api.Apply{Changes: []api.Change{{Name: "web.service"}}}); err != nil {
			t.Fatal(err)
		}
		if got := cli.ExitCode(u.p.LateFailure); got != want {
			t.Errorf("strict %v: exit %d, want %d", isStrict, got, want)
		}
	}
}
