package replicator

import (
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestFailedBackupReportsTheVolumesThatItSaved(t *testing.T) {
	withRig(t, func(r *rig) {
		beforeRestore(r)
		d := r.a.replicator.find("data")
		state := &registry.BackupState{}
		d.mu.Lock()
		d.backups.state = state
		d.mu.Unlock()
		d.backups.noteBackup(backupResult{began: time.UnixMilli(7), filled: []string{"wal"}, err: errors.New("refused")})
		if !maps.Equal(state.Partial, map[string]int64{"wal": 7}) || state.LastUnixMs != 0 {
			r.Errorf("after a failure: %v", state)
		}
		d.backups.noteBackup(backupResult{began: time.UnixMilli(8), filled: []string{"data", "wal"}})
		if len(state.Partial) > 0 {
			r.Errorf("after a complete backup: %v", state)
		}
	})
}
