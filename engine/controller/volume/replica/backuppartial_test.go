package replica

import (
	"maps"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestBackupOfAFailingVolumesSiblingIsRecorded(t *testing.T) {
	d := &registry.Dataset{Volumes: []string{"a", "b"}, Backup: &registry.BackupOrder{}}
	state := &registry.BackupState{LastUnixMs: 5, Volumes: d.Volumes, Partial: map[string]int64{"b": 9}}
	NoteBackups(d, &registry.DatasetReplica{Backup: state}, time.Now())
	if want := (map[string]int64{"a": 5, "b": 9}); !maps.Equal(d.LastBackups, want) {
		t.Errorf("got %v, want %v", d.LastBackups, want)
	}
}
