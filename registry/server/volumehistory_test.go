package server

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/volumes"
	"github.com/clusterd/clusterd/registry/volume/history"
)

const (
	manualName = "20260101T000000.000Z-manual"
	keptName   = "kept-1.1.9.0badcafe"
	keptPath   = "/var/lib/nsrun/pool/db/kept/1.1.9.0badcafe"
)

// historyMachine has the snapshot manualName of the volume rows.
type historyMachine struct {
	volumes.Store
	hostname       string
	kept, complete bool
	away           bool
	report         *registry.DatasetReplica
	deletions      atomic.Int32
}

func (m *historyMachine) ExportSnapshot(_ context.Context, name, dataset, snapshot string, w io.Writer) error {
	_, err := fmt.Fprintln(w, m.hostname, dataset, snapshot, name)
	return err
}

func (m *historyMachine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", api.MediaJSON)
	switch _, call, _ := strings.Cut(r.URL.Path, "/db/"); {
	case call == "snapshots":
		s, _ := history.Parse(manualName)
		list := api.DatasetSnapshots{ByVolume: map[string][]history.Snapshot{"rows": {s}}, Complete: m.complete}
		list.Kept = map[string]time.Time{}
		if m.kept {
			list.Kept[keptName] = s.Taken
		}
		_ = json.NewEncoder(w).Encode(list)
	case call == "scrub":
		_ = json.NewEncoder(w).Encode(api.CopyScrub{Damage: m.report.GetDamage()})
	default:
		m.deletions.Add(1)
		fmt.Fprint(w, "{}")
	}
}

func historyRig(t *testing.T, primary, standby *historyMachine) *rig {
	r := newRig(t)
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(r.ctx)
	t.Cleanup(func() { cancel(); running.Wait() })
	primary.hostname, standby.hostname = "beta", "gamma"
	for id, m := range map[registry.MachineID]*historyMachine{machineB: primary, machineC: standby} {
		_, _, tcp := serve(t, ctx, &running, Config{Version: "test", Cluster: testCluster, Machine: id, Credentials: r.credentials(pki.Machine, string(id)), Volumes: m, Replicator: api.Within("keeper", m)})
		if r.machine(id, m.hostname, tcp); !m.away {
			r.alive(id)
		}
		if m.report != nil {
			r.put(registry.ReplicaReportsOf(id)+"db", m.report)
		}
	}
	r.put(registry.DatasetKey("db"), &registry.Dataset{Volumes: []string{"rows"}, Copies: 2, Primary: string(machineB), Standbys: []string{string(machineC)}})
	return r
}

func TestEachSnapshotIsListedOnce(t *testing.T) {
	type machine = historyMachine
	reported := &registry.DatasetReplica{Kept: []string{keptPath}}
	for _, row := range []struct {
		name             string
		primary, standby *machine
		want             string
	}{
		{"on the holder", &machine{}, &machine{}, "manual beta 2, 0 missing"},
		{"where it is undamaged", &machine{report: &registry.DatasetReplica{DamagedSnapshots: []string{manualName}}}, &machine{}, "manual gamma 2, 0 missing"},
		{"kept writes", &machine{}, &machine{kept: true}, "manual beta 2, kept gamma 1, 0 missing"},
		{"kept writes that were just deleted", &machine{}, &machine{report: reported}, "manual beta 2, 0 missing"},
		{"a machine that is away may have more", &machine{}, &machine{away: true, report: reported}, "manual beta 1, kept gamma 1, 1 missing"},
		{"unless the primary has compared them", &machine{complete: true}, &machine{away: true}, "manual beta 1, 0 missing"},
		{"the holder is away", &machine{away: true}, &machine{complete: true}, "manual gamma 1, 1 missing"},
	} {
		r, got := historyRig(t, row.primary, row.standby), ""
		list, err := api.VolumeSnapshotsCall.At("rows").Do(r.ctx, r.client, api.None{})
		for _, s := range slices.Concat(list.Snapshots, list.Kept) {
			got += fmt.Sprintf("%s %s %d, ", s.Kind, s.Hostname, len(s.Copies))
		}
		if got += fmt.Sprint(len(list.Missing), " missing"); err != nil || got != row.want {
			t.Errorf("%s: got %q, %v; want %q", row.name, got, err, row.want)
		}
	}
}

func TestSnapshotsAreExportedAndDeletedWhereTheyAre(t *testing.T) {
	primary, standby := &historyMachine{}, &historyMachine{kept: true}
	r := historyRig(t, primary, standby)
	for name, want := range map[string]string{manualName: "beta", keptName: "gamma"} {
		var archive strings.Builder
		export := rpc.Of(api.ExportVolumeSnapshotCall.At("rows").At(name))
		if _, err := rpc.Copy(r.ctx, r.as(pki.Operator, "ann"), export, api.None{}, &archive); err == nil {
			t.Errorf("an operator has exported %s", name)
		}
		if _, err := rpc.Copy(r.ctx, r.client, export, api.None{}, &archive); err != nil ||
			archive.String() != want+" db "+name+" rows\n" {
			t.Errorf("the export of %s is %q, %v", name, &archive, err)
		}
		_, err := api.DeleteVolumeSnapshotCall.At("rows").At(name).Do(r.ctx, r.client, api.None{})
		must(t, err)
	}
	if primary.deletions.Load() != 1 || standby.deletions.Load() != 2 {
		t.Errorf("the holder deleted %d, the standby %d", primary.deletions.Load(), standby.deletions.Load())
	}
	_, err := api.PlanVolumeRestoreCall.At("rows").Do(r.ctx, r.client, api.VolumeRestore{Volumes: []string{"rows"}, Snapshot: keptName})
	if !strings.Contains(fmt.Sprint(err), "--snapshot "+keptName) {
		t.Errorf("a restore of kept writes: %v", err)
	}
}

func TestScrubNamesAMachineThatIsAway(t *testing.T) {
	r := historyRig(t, &historyMachine{report: &registry.DatasetReplica{Damage: "rows/f"}}, &historyMachine{away: true})
	found, err := api.ScrubVolumeCall.At("rows").Do(r.ctx, r.client, api.ScrubRequest{ID: "1"})
	must(t, err)
	if found.Copies[0].Damage != "rows/f" || !strings.Contains(found.Copies[1].Problem, "machine gamma is") {
		t.Errorf("the scrub found %+v", found)
	}
}
func TestDamageAndKeptWritesNeedAttention(t *testing.T) {
	type report = registry.DatasetReplica
	damaged := &report{Damage: "rows/f", InSync: []string{string(machineC)}}
	for want, reports := range map[string][2]*report{
		"damaged on its primary beta: rows/f":       {damaged, nil},
		"clusterctl volume move rows gamma":         {damaged, {}},
		"restore a snapshot or a backup":            {damaged, {Damage: "rows/g"}},
		"damaged snapshots on gamma: " + manualName: {nil, {DamagedSnapshots: []string{manualName}}},
		"not scrubbed on gamma: busy":               {nil, {ScrubProblem: "busy"}},
		"volume snapshot rows --delete " + keptName: {nil, {Kept: []string{keptPath}}},
	} {
		r := historyRig(t, &historyMachine{report: reports[0]}, &historyMachine{report: reports[1]})
		problems, err := api.DataProblemsCall.Do(r.ctx, r.client, api.None{})
		if !strings.Contains(fmt.Sprint(problems), want) {
			t.Errorf("%q is not among %+v, %v", want, problems, err)
		}
	}
}
