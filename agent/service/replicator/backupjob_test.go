package replicator

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/repository"
)

// failOverBeforeSecrets makes b the primary, with a unit whose secret has yet to be written.
// The secret that deliver writes names no repository, so restic is never run.
func failOverBeforeSecrets(r *rig) (deliver func()) {
	dir := r.TempDir()
	r.replicate("one")
	r.a.PowerCut()
	r.elect(r.b)
	r.b.inUse = true
	// The rig has no directory of secrets, so the unit's name stands for the whole path.
	r.tell(func(o *registry.Dataset) {
		o.Backup = &registry.BackupOrder{Unit: dir, Secret: "backup", Calendars: []string{"daily"}}
	})
	return func() { must(r.T, os.WriteFile(filepath.Join(dir, "backup"), nil, 0o600)) }
}

func awaitBackupFailure(r *rig) string {
	return r.await(r.b, "a backup is tried", func(c *registry.DatasetReplica) bool { return c.Backup.GetFailure() != "" }).Backup.Failure
}

func TestADueBackupWaitsForItsSecret(t *testing.T) {
	withRig(t, func(r *rig) {
		deliver := failOverBeforeSecrets(r)
		r.pass(backupOrderWait / 2)
		if failure := r.b.report("data").Backup.GetFailure(); failure != "" {
			r.Fatalf("before the secret could arrive: %s", failure)
		}
		deliver()
		if failure := awaitBackupFailure(r); !strings.HasPrefix(failure, "secret backup: ") {
			r.Errorf("the secret was not read: %s", failure)
		}
	})
}

func TestACallWaitsForTheBackupSecret(t *testing.T) {
	withRig(t, func(r *rig) {
		defer time.AfterFunc(backupOrderWait/2, failOverBeforeSecrets(r)).Stop()
		d := r.b.replicator.find("data")
		_, job, err := d.backups.awaitBackupJob(r.b.ctx, "data")
		must(r.T, err)
		defer d.backups.finishBackupJob(job)
		if !exists(d.backups.secrets.secretFile(job.order)) {
			r.Error("the job began without its secret")
		}
	})
}

func TestABackupSecretThatNeverArrivesIsReported(t *testing.T) {
	withRig(t, func(r *rig) {
		failOverBeforeSecrets(r)
		if failure := awaitBackupFailure(r); !strings.Contains(failure, "clusterctl secret set backup") {
			r.Errorf("the failure names no fix: %s", failure)
		}
	})
}

func TestADueBackupWaitsForAnOperation(t *testing.T) {
	withRig(t, func(r *rig) {
		deliver := failOverBeforeSecrets(r)
		must(r.T, r.b.Store.VolumeLocks().Lock("op-1", []string{"data"}))
		deliver()
		r.pass(2 * backupOrderWait)
		if failure := r.b.report("data").Backup.GetFailure(); failure != "" {
			r.Fatalf("a backup was tried between the steps of a restore: %s", failure)
		}
		must(r.T, r.b.Store.VolumeLocks().Unlock("op-1"))
		awaitBackupFailure(r)
	})
}

func TestADrillOpensNoRepositoryToWrite(t *testing.T) {
	withRig(t, func(r *rig) {
		r.clusterID = repository.DrillPrefix + "1"
		failOverBeforeSecrets(r)()
		r.pass(2 * backupOrderWait)
		if state := r.b.report("data").Backup; state.GetDueUnixMs() == 0 || state.Failure != "" {
			r.Errorf("want a first backup that is due and not tried, got %v", state)
		}
		_, err := r.b.replicator.find("data").backups.backUpNow(r.b.ctx, api.BackupRequest{Volume: "data", TakeOver: true})
		if err == nil || !strings.Contains(err.Error(), "is a drill") {
			r.Errorf("a take-over: %v", err)
		}
	})
}
