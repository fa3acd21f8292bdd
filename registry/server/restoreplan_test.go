package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/unit"
)

// serveBackups is a keeper that lists backups, and restores the latest ones.
func serveBackups(w http.ResponseWriter, r *http.Request) {
	var in struct {
		backupcalls.Repository
		volumecalls.Download
	}
	if r.Body != nil {
		_ = json.NewDecoder(r.Body).Decode(&in)
	}
	switch call := path.Base(r.URL.Path); {
	case string(in.Secret) == "wrong":
		http.Error(w, `{"error":{"exit":1,"message":"wrong password"}}`, http.StatusConflict)
	case call == "volume-backups":
		w.Header().Set("Content-Type", api.MediaJSON)
		_ = json.NewEncoder(w).Encode(backupcalls.List{Backups: []backupcalls.Backup{{Volume: "rows", ID: "aa", Time: time.Unix(1, 0)}, {Volume: "wal", ID: "bb", Time: time.Unix(2, 0)}}})
	case call == "download", call == "swap":
		for i, b := range in.Backups {
			in.Backups[i].ID = "latest-" + b.Volume
		}
		w.Header().Set("Content-Type", api.MediaJSON)
		_ = json.NewEncoder(w).Encode(volumecalls.Downloaded{Backups: in.Backups})
	case call == "snapshots":
		s, _ := history.Parse(manualName)
		w.Header().Set("Content-Type", api.MediaJSON)
		_ = json.NewEncoder(w).Encode(api.DatasetSnapshots{ByVolume: map[string][]history.Snapshot{"rows": {s}, "wal": {s}}})
	case call == "restore":
		w.Header().Set("Content-Type", api.MediaJSON)
		_ = json.NewEncoder(w).Encode(api.VolumeRestored{Done: true, Kept: "before"})
	default:
		http.Error(w, `{"error":{"exit":1,"message":"`+r.URL.Path+api.NoSuchPath+`"}}`, http.StatusNotFound)
	}
}

// newRestoreRig has on beta the set shop, its copy trial without Backup=, and a blog with a wrong password.
func newRestoreRig(t *testing.T, state string) operationRig {
	r := newRig(t)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	_, _, tcp := serve(t, t.Context(), &running, Config{Version: "test", Cluster: testCluster, Machine: machineB, Credentials: r.credentials(pki.Machine, string(machineB)),
		Volumes: &reportedVolumes{r: r, id: machineB, busy: make(chan struct{}, 9)}, Replicator: api.Within("keeper", http.HandlerFunc(serveBackups))})
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "beta", Api: tcp, Facts: map[string]string{registry.FactPool: registry.PoolBtrfs}})
	r.alive(machineB)
	for _, u := range []struct{ name, set, secret, volumes string }{
		{"db.service", "shop", "right", "rows wal"}, {"trial-db.service", "trial", "", "trial-rows trial-tmp"}, {"blog.service", "", "wrong", "posts"},
	} {
		text, volumes := "[Container]\nImage=busybox\n", strings.Fields(u.volumes)
		for _, volume := range volumes {
			text += "Volume=" + volume + ":/" + volume + "\n"
			r.put(registry.VolumeKey(machineB, volume), &registry.Volume{Units: []string{u.name}})
		}
		r.has(unit.Name(u.name), state, text)
		r.change(api.Change{Name: unit.Name(u.name), Set: u.set})
		if u.secret != "" {
			r.setSecret(u.secret, u.secret)
			r.put(registry.DatasetKey(volumes[0]), &registry.Dataset{Volumes: volumes, Users: []string{u.name}, Primary: string(machineB), Backup: &registry.BackupOrder{Secret: u.secret}})
		}
	}
	return operationRig{rig: r}
}

func (r *rig) wantRestorePlan(c *api.Client, q volumecalls.RestoreQuery, words ...string) volumecalls.RestorePlan {
	r.t.Helper()
	plan, err := rpc.Do(r.ctx, c, volumecalls.PlanRestoreCall, q)
	got := fmt.Sprintln("exit", api.ExitCode(err), err, plan.Notes)
	for _, a := range plan.Applications {
		got += a.Name + ":"
		for _, b := range a.Backups {
			got += strings.TrimSuffix(" "+b.Volume+"="+b.ID+"@"+b.LostOn, "@")
		}
		got += fmt.Sprintln("", a.Stops, a.Failure)
	}
	for _, want := range words {
		if !strings.Contains(got, want) {
			r.t.Errorf("%+v: want %q in\n%s", q, want, got)
		}
	}
	return plan
}

func TestRestorePlan(t *testing.T) {
	type query = volumecalls.RestoreQuery
	r := newRestoreRig(t, "running")
	r.wantRestorePlan(r.client, query{All: true}, "--set shop: rows=aa wal=bb [db.service]", "blog.service: [] ", "wrong password", "trial-rows is left out")
	r.wantRestorePlan(r.client, query{Units: []unit.Name{"db.service"}}, "db.service: rows=aa wal=bb [db.service]")
	r.wantRestorePlan(r.client, query{Volumes: []string{"rows"}}, "would start with the present data of wal")
	r.wantRestorePlan(r.client, query{Set: "trial", From: "shop"}, "add --leave-out trial-tmp")
	named := query{Set: "trial", From: "shop", LeaveOut: []string{"trial-tmp"}}
	r.wantRestorePlan(r.client, named, "trial-rows=aa [trial-db.service]", "trial-tmp is left out")
	r.wantRestorePlan(r.deployer("trial"), query{Set: "trial", From: "shop"}, "exit 5")
	r.wantRestorePlan(r.client, query{Set: "shop", From: "trial"}, "exit 1", "backups of trial-rows")
	r.wantRestorePlan(r.client, query{Set: "trial"}, "exit 1", "no volume to restore")
	r.wantRestorePlan(r.client, query{Set: "shop", From: "shop"}, "exit 2")
	r.wantRestorePlan(r.client, query{Set: "trial", From: "shp"}, "exit 4")

	r.has("trial-report.service", "running", "[Container]\nImage=busybox\nVolume=wal:/wal\n")
	r.change(api.Change{Name: "trial-report.service", Set: "trial"})
	r.wantRestorePlan(r.client, named, "trial-rows=aa [trial-db.service]", "wal is left out: application shop uses it, too")
}

func TestRestoreOfASetLeavesTheVolumesOfOthers(t *testing.T) {
	type query = volumecalls.RestoreQuery
	r := newRestoreRig(t, "running")
	r.declareData(r.client, "shop", appcalls.Declaration{Volumes: []string{"rows", "wal"}})
	r.has("report.service", "running", "[Container]\nImage=busybox\nVolume=wal:/wal\n[X-Cluster]\nExternalVolume=wal\n")
	r.change(api.Change{Name: "report.service", Set: "trial"})
	r.put(registry.DatasetKey("rows"), &registry.Dataset{
		Volumes: []string{"rows", "wal"}, Users: []string{"db.service", "report.service"},
		Primary: string(machineB), Backup: &registry.BackupOrder{Secret: "right"},
	})
	const stays = "wal is left out: it belongs to the application shop"
	r.wantRestorePlan(r.client, query{Set: "trial"}, "no volume to restore", stays)
	r.wantRestorePlan(r.client, query{Units: []unit.Name{"report.service"}}, "no volume to restore", stays)
	r.wantRestorePlan(r.client, query{Set: "shop"}, "rows=aa wal=bb")
	r.wantRestorePlan(r.client, query{All: true}, "rows=aa wal=bb")
}

func TestRestorePlanOfWhatHasNoBackups(t *testing.T) {
	r := newRestoreRig(t, "running")
	r.wantRestorePlan(r.client, volumecalls.RestoreQuery{Set: "trial", MayBeEmpty: true}, "exit 0", "trial-rows is left out")
	for _, c := range []struct {
		name, secret string
		recorded     map[string]int64
		want         bool
	}{
		{"it has always been empty", "right", nil, true},
		{"the repository has lost its backups", "right", map[string]int64{"posts": 1}, false},
		{"the repository can't be read", "wrong", nil, false},
	} {
		r.put(registry.DatasetKey("posts"), &registry.Dataset{
			Volumes: []string{"posts"}, Users: []string{"blog.service"}, Primary: string(machineB),
			Backup: &registry.BackupOrder{Secret: c.secret}, LastBackups: c.recorded,
		})
		plan := r.wantRestorePlan(r.client, volumecalls.RestoreQuery{Units: []unit.Name{"blog.service"}})
		if got := plan.Applications[0]; got.Failure == "" || got.NeverBackedUp != c.want {
			t.Errorf("%s: got %+v", c.name, got)
		}
	}
}

func TestRestoreGivesUpOnlyADeadPrimary(t *testing.T) {
	r, shop := newRestoreRig(t, "running"), volumecalls.RestoreQuery{Set: "shop"}
	r.machine(machineC, "gamma", "127.0.0.1:1")
	r.put(registry.AwayKey(machineC), &registry.Away{SinceUnixMs: time.Now().UnixMilli()})
	d := &registry.Dataset{Volumes: []string{"rows", "wal"}, Users: []string{"db.service"}, Primary: string(machineC), Standbys: []string{string(machineB)},
		Backup: &registry.BackupOrder{Secret: "right"}, LastBackups: map[string]int64{"rows": 1, "wal": 1}}
	r.put(registry.DatasetKey("rows"), d)
	r.wantRestorePlan(r.client, shop, "clusterctl machine confirm-dead gamma")
	must(t, r.client.ConfirmDead(r.ctx, "gamma"))
	plan := r.wantRestorePlan(r.client, shop, "rows=aa@gamma wal=bb@gamma [db.service]")

	refused := func(words string, in volumecalls.OperationRequest) {
		t.Helper()
		if _, err := rpc.Do(r.ctx, r.client, rpc.At(volumecalls.BeginOperationCall, "op-1"), in); err == nil ||
			!strings.Contains(err.Error(), words) {
			t.Errorf("got %v, want %q", err, words)
		}
	}
	replace := &api.BackupRestore{Replace: true}
	refused("add --replace", volumecalls.OperationRequest{Volumes: d.Volumes, Backup: &api.BackupRestore{}})
	refused("wal was lost together with rows", volumecalls.OperationRequest{Volumes: d.Volumes[:1], Backup: replace})

	r.put(registry.ReplicaReportsOf(machineB)+"rows", &registry.DatasetReplica{Complete: true})
	r.wantRestorePlan(r.client, shop, "may be newer than the backup")
	refused("since the plan", volumecalls.OperationRequest{Backups: plan.Applications[0].Backups, Backup: replace})
}

func TestRestoreWarnsOfDataThatIsNotLost(t *testing.T) {
	r, shop := newRestoreRig(t, "running"), volumecalls.RestoreQuery{Set: "shop"}
	r.wantRestorePlan(r.client, shop, "exit 0 <nil> []")
	order := &registry.BackupOrder{Secret: "right"}
	r.put(registry.DatasetKey("rows"), &registry.Dataset{Volumes: []string{"rows"}, Users: []string{"db.service"}, Primary: string(machineB), Backup: order})
	r.put(registry.DatasetKey("wal"), &registry.Dataset{Volumes: []string{"wal"}, Users: []string{"log.service"}, Primary: string(machineC), Standbys: []string{string(machineB)}, Backup: order})
	r.has("log.service", "running", "[Container]\nImage=busybox\nVolume=wal:/wal\n")
	r.wantRestorePlan(r.client, shop, "the data of rows is not lost", "clusterctl restore log.service]")
}

func TestRestorePlanNamesARemovedPrimary(t *testing.T) {
	r := newRestoreRig(t, "running")
	r.put(registry.DatasetKey("rows"), &registry.Dataset{Volumes: []string{"rows", "wal"}, Primary: string(machineC), Standbys: []string{string(machineB)}, Backup: &registry.BackupOrder{Secret: "right"}})
	r.wantRestorePlan(r.client, volumecalls.RestoreQuery{Set: "shop"}, "rows=aa@a removed machine")
}

func TestRestoreWarnsOfDiscardedData(t *testing.T) {
	r := newRestoreRig(t, "running")
	notes := func(q volumecalls.RestoreQuery) string {
		return fmt.Sprint(r.wantRestorePlan(r.client, q).Applications[0].Notes)
	}
	for _, c := range []struct {
		name, id, of, failure string
		endedUnixMs           int64
		want                  string
	}{
		{"an earlier backup", "99", "rows", "", 5000, "discarded then; --at '1970-01-01 00:00:00 UTC' repeats that restore]"},
		{"another set's", "99", "posts", "", 5000, "discarded then]"},
		{"the same", "aa", "rows", "", 5000, "[]"},
		{"it failed", "99", "rows", "no room", 5000, "[]"},
		{"a backup has followed", "99", "rows", "", 500, "[]"},
	} {
		r.put(registry.OperationKey("op-0"), &registry.Operation{Id: "op-0", Kind: operation.RestoreBackup, Phase: operation.Ended, EndedUnixMs: c.endedUnixMs, Failure: c.failure,
			Parts: []*registry.OperationPart{{Volumes: []string{"rows"}, Backups: []*registry.PartBackup{{Volume: "rows", Of: c.of, Id: c.id, UnixMs: 1}}}}})
		if got := notes(volumecalls.RestoreQuery{Set: "shop"}); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s: got %s", c.name, got)
		}
	}
	r.put(registry.DatasetKey("trial-rows"), &registry.Dataset{Volumes: []string{"trial-rows"}, Primary: string(machineB), Backup: &registry.BackupOrder{Secret: "right"}})
	ofCopy := volumecalls.RestoreQuery{Set: "trial", From: "shop", LeaveOut: []string{"trial-tmp"}}
	if got := notes(ofCopy); !strings.Contains(got, "clusterctl volume backup trial-rows") {
		t.Errorf("a copy with backups of its own: got %s", got)
	}
}
