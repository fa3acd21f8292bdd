package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestNoteBackups(t *testing.T) {
	made := func(at int64, volumes ...string) *registry.DatasetReplica {
		return &registry.DatasetReplica{Backup: &registry.BackupState{LastUnixMs: at, Volumes: volumes}}
	}
	d := &registry.Dataset{Volumes: []string{"a", "b"}, Backup: &registry.BackupOrder{}, Accepted: []string{"b"}}
	for _, step := range []struct {
		name   string
		report *registry.DatasetReplica
		want   string
	}{
		{"a stored state names no volumes", made(3), "map[a:0 b:0] 3 [b]"},
		{"the next backup does", made(5, "a"), "map[a:5 b:0] 0 [b]"},
		{"the holder is gone", nil, "map[a:5 b:0] 0 [b]"},
		{"a former one knows less", made(4, "a"), "map[a:5 b:0] 0 [b]"},
		{"a clock is ahead", made(99, "a"), "map[a:99 b:0] 0 [b]"},
		{"and is corrected", made(6, "a"), "map[a:6 b:0] 0 [b]"},
		{"a backup is found", &registry.DatasetReplica{Holds: &registry.Holds{Held: map[string]int64{"b": 2}}}, "map[a:6 b:2] 0 [b]"},
		{"a choice counts once", &registry.DatasetReplica{Holds: &registry.Holds{Accepted: []string{"b"}}}, "map[a:6 b:2] 0 []"},
	} {
		NoteBackups(d, step.report, time.UnixMilli(10))
		if got := fmt.Sprint(d.LastBackups, d.LastUnnamedBackup, d.Accepted); got != step.want {
			t.Fatalf("%s: got %s, want %s", step.name, got, step.want)
		}
	}
}

func TestGivenUp(t *testing.T) {
	type record = registry.Dataset
	both, known := []string{"a", "b"}, map[string]int64{"a": 5, "b": 0}
	for _, row := range []struct {
		name      string
		was, next *record
		want      string
	}{
		{"a new record", nil, &record{}, "[]"},
		{"all are removed", &record{Volumes: both, LastBackups: known, Removed: true}, nil, "[a b]"},
		{"but not gone yet", &record{Volumes: both, LastBackups: known, Removed: true}, &record{Removed: true}, "[]"},
		{"they never had Backup=", &record{Volumes: both, Removed: true}, nil, "[]"},
		{"one is removed", &record{Volumes: both[:1], Erased: both[1:], LastBackups: known}, &record{}, "[b]"},
		{"the loss is accepted", &record{Volumes: both, LastBackups: known, AcceptLoss: true}, nil, "[a b]"},
		{"without a word of a backup", &record{Volumes: both, LastBackups: map[string]int64{"a": 0}, AcceptLoss: true}, nil, "[]"},
		{"a standby takes over", &record{Volumes: both, LastBackups: known, AcceptLoss: true}, &record{}, "[]"},
	} {
		if got := fmt.Sprint(GivenUp(row.was, row.next)); got != row.want {
			t.Errorf("%s: got %s, want %s", row.name, got, row.want)
		}
	}
}
