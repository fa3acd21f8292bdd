package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/releaser"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/pki"
)

// lastBackupRig has the set pr, whose volume pr-data on beta has had Backup=. The holder accepts only the
// password "right".
type lastBackupRig struct {
	*rig
	made atomic.Int32
}

func newLastBackupRig(t *testing.T) *lastBackupRig { return withLastBackups(t, leadingRig(t)) }

func withLastBackups(t *testing.T, base *rig) *lastBackupRig {
	r := &lastBackupRig{rig: base}
	keeper := func(w http.ResponseWriter, request *http.Request) {
		var order volumecalls.LastBackupOrder
		_ = json.NewDecoder(request.Body).Decode(&order) // an empty one is refused
		if string(order.Repositories["pr-data"].Value) != "right" {
			http.Error(w, `{"error":{"exit":1,"message":"wrong password"}}`, http.StatusConflict)
			return
		}
		r.made.Add(1)
		w.Header().Set("Content-Type", api.MediaJSON)
		_ = json.NewEncoder(w).Encode(api.VolumeBackups{})
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	_, _, tcp := serve(t, t.Context(), &running, Config{
		Version: "test", Cluster: testCluster, Machine: machineB,
		Credentials: r.credentials(pki.Machine, string(machineB)),
		Replicator:  api.Within("keeper", http.HandlerFunc(keeper)),
	})
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "beta", Api: tcp})
	r.alive(machineB)
	r.released("[Container]\nImage=busybox\nSecret=pr-key\nVolume=pr-data:/a\n" + asPreview)
	r.put(registry.VolumeKey(machineB, "pr-data"), &registry.Volume{Units: []string{string(previewUnit)}})
	r.put(registry.DatasetKey("pr-data"), &registry.Dataset{
		Primary: string(machineB), Volumes: []string{"pr-data"}, LastBackups: map[string]int64{"pr-data": 1},
	})
	r.setSecret("pr-key", "value")
	r.setSecret("backup", "wrong")
	r.declareData(r.client, "pr", appcalls.Declaration{Volumes: []string{"pr-data"}, Secrets: []string{"pr-key"}})
	return r
}

func (r *lastBackupRig) isRemoved() bool {
	return registry.Lookup[registry.Dataset](r.freshView(), registry.DatasetKey("pr-data")).Removed
}

// awaitStop plays the engine, which deletes the record of a destroyed unit.
func (r *lastBackupRig) awaitStop() {
	r.t.Helper()
	r.awaitPurgeState("the purge has stopped", func() bool {
		u := registry.Lookup[registry.Unit](r.freshView(), registry.UnitKey(previewUnit))
		if u.GetTarget() == registry.Target_GONE {
			r.drop(registry.UnitKey(previewUnit))
		}
		set, _ := api.SetCall.At("pr").Do(r.ctx, r.client, api.None{})
		return set.Purge != nil && set.Purge.BackupFailed && strings.Contains(set.Purge.Obstacle, "wrong password")
	})
	if r.isRemoved() || !r.holds(registry.SecretKey("pr-key")) {
		r.t.Fatal("data was deleted although the last backup has failed")
	}
}

func TestLastBackupOfARemoval(t *testing.T) {
	for name, isWaived := range map[string]bool{"it is repaired": false, "it is waived": true} {
		t.Run(name, func(t *testing.T) {
			r := newLastBackupRig(t)
			call := rpc.Of(api.RemoveVolumeCall.At("pr-data"))
			err := rpc.Send(api.WithConsent(r.ctx, api.Consent{Subjects: "pr-data"}), r.client, call, api.None{})
			if !strings.Contains(fmt.Sprint(err), "wrong password; nothing was deleted") || r.isRemoved() {
				t.Fatalf("with a wrong password: %v", err)
			}
			if !isWaived {
				r.setSecret("backup", "right")
			}
			done := make(chan error, 1)
			go func() { done <- rpc.Send(r.ctx, r.client, volumecalls.WaivingBackup(call, isWaived), api.None{}) }()
			r.awaitPurgeState("the volume is removed", r.isRemoved)
			r.drop(registry.DatasetKey("pr-data"))
			r.drop(registry.VolumeKey(machineB, "pr-data"))
			must(t, <-done)
			if hasBackup := r.made.Load() > 0; hasBackup == isWaived {
				t.Errorf("%d last backups", r.made.Load())
			}
		})
	}
}

func TestLastBackupOfAPurge(t *testing.T) {
	begin := func(r *lastBackupRig, isWaived bool) {
		_, err := rpc.Do(r.ctx, r.client, volumecalls.WaivingBackup(rpc.At(appcalls.PurgeCall, "pr"), isWaived), api.None{})
		must(r.t, err)
	}
	t.Run("it is repaired", func(t *testing.T) {
		r := newLastBackupRig(t)
		begin(r, false)
		r.awaitStop()
		must(t, releaser.CheckNoPurge(r.freshView(), "pr")) // it may be applied again
		r.setSecret("backup", "right")
		r.later(6 * time.Minute)
		r.alive(machineB)
		r.awaitPurgeState("the volume is removed", r.isRemoved)
		if r.made.Load() == 0 {
			t.Error("it has got no last backup")
		}
	})
	t.Run("it is waived later", func(t *testing.T) {
		r := newLastBackupRig(t)
		begin(r, false)
		r.awaitStop()
		begin(r, true)
		r.awaitPurgeState("the volume is removed", r.isRemoved)
	})
}

func TestLastBackupAtTheEndOfALifetime(t *testing.T) {
	base := leadingRig(t)
	must(t, base.giveLifetime(base.client, 72*time.Hour))
	r := withLastBackups(t, base)
	later := func(d time.Duration) {
		r.later(d)
		r.alive(machineB)
	}
	later(54 * time.Hour)
	r.awaitLogged("application pr will be purged")
	later(19 * time.Hour)
	r.awaitStop()
	r.setSecret("backup", "right")
	later(6 * time.Minute)
	r.awaitPurgeState("the volume is removed", r.isRemoved)
	if r.made.Load() == 0 {
		t.Error("it has got no last backup")
	}
}
