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
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
	"github.com/clusterd/clusterd/unit"
)

// setReplicator notes the marks that it is given, and the paths of calls with a take-over. For the dataset
// "old", it makes no offer.
type setReplicator struct{ marks, takeOvers sync.Map }

func (k *setReplicator) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var in struct {
		setbackup.Take
		backupcalls.Repository
	}
	_ = json.NewDecoder(r.Body).Decode(&in)
	if in.TakeOver {
		k.takeOvers.Store(r.URL.Path, true)
	}
	var out any = struct{}{}
	dataset := path.Base(path.Join(r.URL.Path, "../.."))
	switch call := path.Base(r.URL.Path); {
	case dataset == "old":
		http.Error(w, `{"error":{"exit":1,"message":"no offer"}}`, http.StatusConflict)
		return
	case call == "offer":
		out = setbackup.Offer{Volumes: []string{dataset}, Asks: true}
	case call == "take":
		k.marks.Store(dataset, in.Mark.Volumes)
	case call == "volume-backups":
		var list backupcalls.List
		volume := string(in.Secret)
		for second := range map[string]int64{"db": 2, "html": 1}[volume] {
			list.Backups = append(list.Backups, backupcalls.Backup{
				Volume: volume, ID: fmt.Sprint(volume, second), Instant: time.Unix(second, 0),
				Tags: []string{"instant=", setbackup.Tag([]string{"db", "html"})},
			})
		}
		out = list
	}
	w.Header().Set("Content-Type", api.MediaJSON)
	_ = json.NewEncoder(w).Encode(out)
}

// newSetRig has volumes on beta, each with a unit and a repository of its own.
func newSetRig(t *testing.T) (*rig, *setReplicator) {
	r := newRig(t)
	keeper := &setReplicator{}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	_, _, tcp := serve(t, t.Context(), &running, Config{
		Version: "test", Cluster: testCluster, Machine: machineB,
		Credentials: r.credentials(pki.Machine, string(machineB)), Replicator: api.Within("keeper", keeper),
	})
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "beta", Api: tcp})
	r.alive(machineB)
	for _, v := range []struct{ name, set, calendar string }{
		{"db", "blog", "daily"}, {"html", "blog", "daily"}, {"old", "blog", "daily"}, {"logs", "blog", "weekly"},
		{"unloaded", "blog", "daily"}, {"wiki", "wiki", "daily"}, {"one", "", "daily"}, {"two", "", "daily"},
	} {
		name := v.name + ".service"
		r.has(unit.Name(name), "running", "[Container]\nImage=busybox\nVolume="+v.name+":/data\n")
		r.change(api.Change{Name: unit.Name(name), Set: v.set})
		r.setSecret(v.name, v.name)
		r.put(registry.DatasetKey(v.name), &registry.Dataset{
			Volumes: []string{v.name}, Users: []string{name}, Primary: string(machineB),
			Backup: &registry.BackupOrder{Unit: name, Secret: v.name, Calendars: []string{v.calendar}},
		})
	}
	r.put(registry.DatasetKey("unloaded"), &registry.Dataset{
		Volumes: []string{"unloaded"}, Units: []string{"unloaded.service"}, Primary: string(machineB),
	})
	return r, keeper
}

func TestWhichVolumesAreBackedUpTogether(t *testing.T) {
	r, keeper := newSetRig(t)
	primary := r.as(pki.Machine, string(machineB))
	for volume, want := range map[string]string{
		"db": "[db html old] false", "logs": "[logs] false", "wiki": "<nil> true", "one": "<nil> true",
	} {
		begun, err := rpc.Do(r.ctx, primary, setbackup.BeginCall, setbackup.Question{Volume: volume})
		if mark, _ := keeper.marks.Load(volume); fmt.Sprint(mark, begun.Alone) != want || err != nil {
			t.Errorf("%s is due: got %v, %+v, %v; want %s", volume, mark, begun, err, want)
		}
	}
	_, err := api.BackUpVolumeCall.At("db").Do(r.ctx, r.client, api.BackupRequest{Attempt: "1"})
	if mark, _ := keeper.marks.Load("logs"); fmt.Sprint(mark, err) != "[db html logs old] <nil>" {
		t.Errorf("an operator asks: got %v, %v", mark, err)
	}
	made, err := api.BackUpVolumeCall.At("old").Do(r.ctx, r.client, api.BackupRequest{Attempt: "2"})
	if !strings.Contains(made.Warning, "not backed up with it: machine beta: no offer") {
		t.Errorf("a holder without an offer: got %+v, %v", made, err)
	}
	_, err = rpc.Do(r.ctx, r.as(pki.Machine, string(machineC)), setbackup.BeginCall, setbackup.Question{Volume: "db"})
	if !strings.Contains(fmt.Sprint(err), "holds no volume db") {
		t.Errorf("a former holder asks: got %v", err)
	}
}

func TestExpiryAndRestoreAgreeOnTheCompleteBackup(t *testing.T) {
	r, _ := newSetRig(t)
	primary := r.as(pki.Machine, string(machineB))
	complete, err := rpc.Do(r.ctx, primary, setbackup.CompleteCall, setbackup.Question{Volume: "db"})
	if got := fmt.Sprint(complete.IDs, err); got != "[db0] <nil>" {
		t.Errorf("complete backups: %s", got)
	}
	r.wantRestorePlan(r.client, volumecalls.RestoreQuery{Set: "blog"}, "db=db0 html=html0")
	plan := r.wantRestorePlan(r.client, volumecalls.RestoreQuery{Units: []unit.Name{"db.service"}}, "db=db1")
	if notes := fmt.Sprint(plan.Applications[0].Notes); !strings.Contains(notes, "leaves out html, logs, old of the same application") {
		t.Errorf("a restore of one unit: %s", notes)
	}
}

func TestATakeOverReachesOnlyTheNamedVolume(t *testing.T) {
	r, keeper := newSetRig(t)
	_, err := api.BackUpVolumeCall.At("db").Do(r.ctx, r.client, api.BackupRequest{Attempt: "1", TakeOver: true})
	var paths []any
	for called := range keeper.takeOvers.Range {
		paths = append(paths, called)
	}
	if err != nil || len(paths) != 1 || !strings.Contains(fmt.Sprint(paths), "/db/") {
		t.Errorf("got %q, %v", paths, err)
	}
}

func TestARestoreWithoutAPlanNamesTheRestOfTheSet(t *testing.T) {
	r, _ := newSetRig(t)
	for volume, want := range map[string]string{
		"db": "[this restore leaves out html, logs, old of the same application", "wiki": "[]", "one": "[]",
	} {
		in := volumecalls.OperationRequest{Volumes: []string{volume}, Stop: true, Backup: &api.BackupRestore{Replace: true}}
		o, err := rpc.Do(r.ctx, r.client, rpc.At(volumecalls.BeginOperationCall, "op-"+volume), in)
		if err != nil || !strings.HasPrefix(fmt.Sprint(o.Notes), want) {
			t.Errorf("%s: got %q, %v; want %s", volume, o.Notes, err, want)
		}
	}
}
