package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/pki"
)

const withPgdata = confinedBase + "Volume=pgdata:/d\n"

// foreseen returns what a release of shop would do to data.
func (r *rig) foreseen(c *api.Client, request api.ReleaseRequest) string {
	r.t.Helper()
	result, err := api.DryRunReleaseCall.At("shop").Do(r.ctx, c, request)
	must(r.t, err)
	var lines []string
	for _, e := range result.Data {
		if slices.Contains(result.Notes, e.Text) != e.Warning {
			r.t.Errorf("%+v, and the notes are %q", e, result.Notes)
		}
		line, _, _ := strings.Cut(e.Text, "; ")
		lines = append(lines, line)
	}
	return strings.Join(lines, " | ")
}

func (r *rig) heldBy(primary registry.MachineID, volumes ...string) {
	r.put(registry.DatasetKey(volumes[0]), &registry.Dataset{Volumes: volumes, Units: []string{"db.service"}, Copies: 2, Started: true, Primary: string(primary), Standbys: []string{string(machineA)}})
}

func TestPlanSaysWhatHappensToData(t *testing.T) {
	r := newRig(t)
	must(t, r.beginRelease(r.client, releaseOf("db.service", withPgdata)))
	r.editRelease(func(first *registry.Release) { first.Phase = registry.ReleasePhase_RELEASE_GOOD })
	const keys = "[X-Cluster]\nCopies=2\nMaxLoss=1min\nBackup=daily\n"
	r.applyTo("shop", "db.service", withPgdata+keys)
	r.heldBy(machineB, "pgdata")
	const dropped = "backups of pgdata end | pgdata keeps no standby: the copy on alpha is deleted"
	for _, tt := range []struct {
		name    string
		request api.ReleaseRequest
		want    string
	}{
		{"another change", releaseOf("db.service", withPgdata+"Exec=true\n"+keys), ""},
		{"the keys go", releaseOf("db.service", withPgdata), dropped},
		{"a rollback keeps them", api.ReleaseRequest{BackTo: 1}, ""},
		{"the unit goes", releaseOf("web.service", confinedBase), "pgdata is no longer used | backups of pgdata end"},
	} {
		r.wantText(tt.name, r.foreseen(r.client, tt.request), tt.want)
	}
	unloaded, err := r.client.Apply(r.ctx, api.Apply{Changes: []api.Change{{Name: "db.service", Target: api.TargetInactive}}})
	r.wantText("unload", fmt.Sprint(unloaded.Notes, err), "[] <nil>")
	r.wantText("an unloaded unit", r.foreseen(r.client, releaseOf("db.service", withPgdata)), dropped)
}

func TestDeployersPlanNamesOnlyItsOwnData(t *testing.T) {
	r := newRig(t)
	ci := r.deployer("shop")
	first := intoSet("shop", "db.service", withPgdata)
	first.Changes[0].Target = api.TargetLaunched
	must(t, errOf(ci.Apply(r.ctx, first)))
	r.put(registry.VolumeKey(machineA, "pgdata"), &registry.Volume{Units: []string{"db.service"}})
	r.applyTo("zebra", "zebra.service", confinedBase+"Volume=zebra-data:/z\n"+
		"[X-Cluster]\nCopies=2\nMaxLoss=1min\n[Unit]\nRequires=db.service\n")
	r.heldBy(machineB, "zebra-data", "pgdata")
	request := releaseOf("db.service", confinedBase+"Volume=pg18:/d\n")
	if got := r.foreseen(r.client, request); !strings.Contains(got, "zebra") {
		t.Errorf("an operator sees %q", got)
	}
	r.wantText("the plan", r.foreseen(ci, request), "pg18 starts empty, and pgdata is no longer used")
	request = releaseOf("db.service", withPgdata+"Exec=true\n")
	r.put(registry.VolumeKey(machineB, "zebra-data"), &registry.Volume{Units: []string{"zebra.service"}})
	r.machine(machineB, "beta", "")
	request.NeedsSnapshot = true
	if got := fmt.Sprint(r.beginRelease(ci, request)); !strings.Contains(got, "volume pgdata has no snapshot") || strings.Contains(got, "zebra") {
		t.Errorf("the refusal is %q", got)
	}
}

// withFullPool starts machine B, which takes snapshots of all datasets but wal. It returns their number.
func (r *rig) withFullPool() *atomic.Int32 {
	var snapshots atomic.Int32
	routes := http.NewServeMux()
	for path, by := range map[string]int32{calls.LocalTakeSnapshotCall.Path: 1, calls.LocalDeleteSnapshotCall.Path: -1} {
		routes.HandleFunc(api.PathPrefix+path, func(w http.ResponseWriter, call *http.Request) {
			if w.Header().Set("Content-Type", api.MediaJSON); call.PathValue("dataset") == "wal" {
				w.WriteHeader(http.StatusConflict)
				_ = json.NewEncoder(w).Encode(api.Error{Error: api.ProblemOf(api.Conflict("the pool is full")).Body()})
				return
			}
			snapshots.Add(by)
			fmt.Fprint(w, "{}")
		})
	}
	l, err := net.Listen("unix", filepath.Join(r.t.TempDir(), "k"))
	must(r.t, err)
	var running sync.WaitGroup
	keeper := &http.Server{Handler: routes}
	running.Go(func() { _ = keeper.Serve(l) })
	ctx, cancel := context.WithCancel(r.ctx)
	r.t.Cleanup(func() { cancel(); keeper.Close(); running.Wait() })
	_, _, tcp := serve(r.t, ctx, &running, Config{Version: "test", Cluster: testCluster, Machine: machineB,
		Credentials: r.credentials(pki.Machine, string(machineB)), Replicator: r.dial("unix://"+l.Addr().String(), nil)})
	r.machine(machineB, "beta", tcp)
	r.alive(machineB)
	return &snapshots
}

func TestReleaseNeedsItsSnapshot(t *testing.T) {
	r := newRig(t)
	r.agreesTo("pgdata,wal")
	snapshots := r.withFullPool()
	r.heldBy(machineB, "pgdata")
	r.heldBy(machineB, "wal")
	r.put(registry.ReplicaReportsOf(machineB)+"pgdata", &registry.DatasetReplica{Complete: true})
	request := releaseOf("db.service", withPgdata+"Volume=wal:/w\n") // a new set, with the data of a destroyed one
	request.NeedsSnapshot = true
	refusal := fmt.Sprint(r.beginRelease(r.client, request))
	set, err := api.SetCall.At("shop").Do(r.ctx, r.client, api.None{})
	must(t, err)
	if !strings.Contains(refusal, "the pool is full") || len(set.Releases) > 0 || snapshots.Load() != 0 {
		t.Errorf("got %q, %d releases and %d snapshots", refusal, len(set.Releases), snapshots.Load())
	}
	request.NeedsSnapshot = false
	released, err := api.ReleaseCall.At("shop").Do(r.ctx, r.client, request)
	must(t, err)
	if want := "volume wal has no snapshot"; !strings.Contains(fmt.Sprint(released.Notes), want) || snapshots.Load() != 1 {
		t.Errorf("got %q and %d snapshots, want %q", released.Notes, snapshots.Load(), want)
	}
}

func TestOnlyNewCodeNeedsASnapshot(t *testing.T) {
	const db = withPgdata + "Volume=wal:/w\n"
	const job = db + "[Service]\nType=oneshot\n"
	for _, tt := range []struct {
		name, before, after string
		isRefused           bool
	}{
		{"a unit is removed", db, db, false},
		{"a key changes that restarts nothing", db, db + "[X-Cluster]\nPrefer=disk=ssd\n", false},
		{"a new command", db, db + "Exec=migrate\n", true},
		{"a job starts", job, job, true},
	} {
		r := newRig(t)
		r.agreesTo("wal")
		r.withFullPool()
		r.heldBy(machineB, "wal")
		r.applyTo("shop", "db.service", tt.before)
		r.applyTo("shop", "web.service", confinedBase)
		r.change(api.Change{Name: "db.service", Target: api.TargetLoaded})
		request := releaseOf("db.service", tt.after)
		request.NeedsSnapshot = true
		released, err := api.ReleaseCall.At("shop").Do(r.ctx, r.client, request)
		said := fmt.Sprint(released.Notes, err)
		if (err != nil) != tt.isRefused || !strings.Contains(said, "wal has no snapshot") {
			t.Errorf("%s: %s", tt.name, said)
		}
	}
}
