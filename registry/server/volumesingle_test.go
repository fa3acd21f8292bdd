package server

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

// wantPhases compares the phases of all operations, the oldest first.
func (r operationRig) wantPhases(want string) {
	r.t.Helper()
	list, err := rpc.Do(r.ctx, r.client, volumecalls.ListOperationsCall, api.None{})
	must(r.t, err)
	var phases []string
	for _, o := range list.Operations {
		phases = append(phases, o.Phase)
	}
	if got := strings.Join(phases, " "); got != want {
		r.t.Errorf("the operations are %q, want %q: %+v", got, want, list.Operations)
	}
}

func TestSingleCallsStopNoUnit(t *testing.T) {
	r := newRestoreRig(t, "running")
	r.machine(machineC, "gamma", "")
	r.alive(machineC)
	moved := r.client.MoveVolume(r.ctx, "trial-rows", api.VolumeMove{Machine: "gamma"}, func(api.VolumeProgress) {})
	imported := api.SendArchive(r.ctx, r.client, api.ImportVolumeCall.At("rows"),
		api.VolumeImport{Stop: true}, strings.NewReader("x"))
	_, fromSnapshot := api.RestoreVolumeCall.At("rows").Do(r.ctx, r.client,
		api.VolumeRestore{ID: "1", Volumes: []string{"rows", "wal"}, Snapshot: manualName, Stop: true})
	_, fromBackup := api.RestoreBackupCall.At("rows").Do(r.ctx, r.client, api.BackupRestore{Attempt: "1"})
	for i, err := range []error{moved, imported, fromSnapshot, fromBackup} {
		if !strings.Contains(fmt.Sprint(err), "db.service is using it") {
			t.Errorf("call %d: %v", i, err)
		}
	}
	r.wantPhases("")
}

func TestSingleMoveGoesOnWithoutItsCaller(t *testing.T) {
	r := newOperationRig(t)
	r.put(registry.VolumeKey(machineB, "idle"), &registry.Volume{})
	ctx, leave := context.WithCancel(r.ctx)
	left := make(chan error)
	go func() {
		left <- r.client.MoveVolume(ctx, "idle", api.VolumeMove{Machine: "gamma"}, func(api.VolumeProgress) {})
	}()
	<-r.gamma.busy
	leave()
	if err := <-left; err == nil {
		t.Error("the call has succeeded before the move has ended")
	}
	r.stopOperations()
	resume := sync.OnceFunc(r.startOperations)
	err := r.client.MoveVolume(r.ctx, "idle", api.VolumeMove{Machine: "gamma"}, func(api.VolumeProgress) { resume() })
	if err != nil || r.beta.has("idle") || !r.gamma.has("idle") {
		t.Errorf("%v; beta has it: %v; gamma has it: %v", err, r.beta.has("idle"), r.gamma.has("idle"))
	}
	r.wantPhases("done")
}

func TestSingleImportAnswersWithItsResult(t *testing.T) {
	r := newOperationRig(t)
	r.put(registry.VolumeKey(machineB, "idle"), &registry.Volume{})
	send := func(archive string) error {
		return api.SendArchive(r.ctx, r.client, api.ImportVolumeCall.At("idle"),
			api.VolumeImport{}, strings.NewReader(archive))
	}
	if err := send(""); !strings.Contains(fmt.Sprint(err), "unexpected EOF") {
		t.Errorf("an empty archive: %v", err)
	}
	r.wantPhases("failed")
	r.clock.move(time.Second)
	must(t, send("x"))
	r.wantPhases("failed done")
}

func TestRepeatedSingleRestoreOnlyWaits(t *testing.T) {
	r := newRestoreRig(t, "finished")
	for _, step := range []struct{ attempt, phases string }{
		{"1", "done done"}, {"1", "done done"}, {"2", "done done done done"}, {"1", "done done done done done done"},
	} {
		r.clock.move(time.Second)
		in := api.VolumeRestore{ID: step.attempt, Volumes: []string{"rows", "wal"}, Snapshot: manualName}
		state, err := api.RestoreVolumeCall.At("rows").Do(r.ctx, r.client, in)
		if err != nil || !state.Done || state.Kept != "before" {
			t.Errorf("from a snapshot: %+v, %v", state, err)
		}
		backup := api.BackupRestore{Attempt: step.attempt, LeaveOut: []string{"rows"}}
		from, err := api.RestoreBackupCall.At("wal").Do(r.ctx, r.client, backup)
		if err != nil || from.UnderWay || from.ID != "latest-wal" {
			t.Errorf("from a backup: %+v, %v", from, err)
		}
		r.wantPhases(step.phases)
	}
	_, err := api.RestoreBackupCall.At("wal").Do(r.ctx, r.client, api.BackupRestore{})
	if api.ExitCode(err) != api.ExitUsage {
		t.Errorf("without an attempt: %v", err)
	}
}

func TestRestoreOfOneSnapshotVolumeIsRefusedWithStop(t *testing.T) {
	r := newRestoreRig(t, "running")
	request := volumecalls.OperationRequest{Stop: true,
		Restores: []api.VolumeRestore{{Volumes: []string{"rows"}, Snapshot: manualName}}}
	_, err := rpc.Do(r.ctx, r.client, rpc.At(volumecalls.BeginOperationCall, "op-1"), request)
	if !strings.Contains(fmt.Sprint(err), "clusterctl volume restore rows wal --at "+manualName+" --stop") {
		t.Errorf("got %v", err)
	}
}
