package machinecmd

import (
	"encoding/json"
	"net"
	"net/http"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/apitest"
)

// instantCluster has one unit on m1, which has the given states from the moment that m1 is drained.
func instantCluster(t *testing.T, after []api.UnitState) *api.Client {
	var drained atomic.Bool
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		web := api.Unit{Name: "web.service", Known: true, Target: api.TargetLaunched, States: after}
		if !drained.Load() {
			web.States = []api.UnitState{apitest.State(apitest.M1, "launched", "active", "running", 3)}
		}
		var answer any = api.None{}
		switch path.Base(r.URL.Path) {
		case "machines":
			answer = api.Machines{Machines: []api.Machine{{ID: apitest.M1, Hostname: "m1", State: api.StateAlive}}}
		case "settings":
			drained.Store(true)
		case "units":
			if web.On(apitest.M1) != nil {
				answer = api.Units{Units: []api.Unit{web}}
			}
		case "watch":
			answer = web
		}
		_ = json.NewEncoder(w).Encode(answer) // the client reports a broken answer
	})}
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	client, err := api.Dial("unix://"+socket, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

func TestDrainFollowsAFastUnit(t *testing.T) {
	runs := apitest.State(apitest.M2, "launched", "active", "running", 3)
	fails := apitest.State(apitest.M2, "launched", "failed", "failed", 3)
	lingers := apitest.State(apitest.M1, "gone", "active", "running", 3)
	lingers.MachineIs = api.StateAway
	for _, test := range []struct {
		name   string
		after  []api.UnitState
		failed bool
	}{
		{"it runs elsewhere", []api.UnitState{runs}, false},
		{"it fails elsewhere", []api.UnitState{fails}, true},
		{"its old machine can't stop it", []api.UnitState{lingers, runs}, false},
	} {
		var said strings.Builder
		cmd := newMachineDrain(cli.NewWithClient(instantCluster(t, test.after), nil, &said))
		cmd.SetContext(t.Context())
		err := cmd.RunE(cmd, []string{"m1"})
		if (err != nil) != test.failed || strings.Count(said.String(), "web.service moved to "+apitest.M2.Short()) != 1 {
			t.Errorf("%s: the drain ended with %v, and said:\n%s", test.name, err, &said)
		}
	}
}
