package agent

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestWhichVersionRunsAfterARestore(t *testing.T) {
	const backup, before, after = 20, 10, 30 // revisions
	for _, tt := range []struct {
		name      string
		text      string // on the machine
		origin    int64
		had, gets uint64 // generations
		want      string
	}{
		{"a later version that runs stays", "v2", before, 4, 3, "v2"},
		{"one that did not start is replaced", "fail", before, 4, 3, "v1"},
		{"a change in the backup is carried out", "v0", before, 1, 3, "v1"},
		{"a later unit of the same name stays", "v2", after, 1, 3, "v2"},
		{"unless it was changed after the restore", "v2", after, 1, 1_000_001, "v1"},
	} {
		withAgent(t, func(t *testing.T, w *world) {
			assign := func(text string, generation uint64, origin int64) {
				w.put(registry.AssignmentKey(me, web), &registry.Assignment{
					File: string(w.file(text)), Target: registry.Target_LAUNCHED, Generation: generation, Origin: origin,
				})
			}
			assign(tt.text, tt.had, tt.origin)
			w.settle()
			_ = w.stop()
			w.put(registry.ClusterKey, &registry.Cluster{Id: "c1", Epoch: 2, BackupRevision: backup})
			assign("v1", tt.gets, int64(registry.OriginRestored))
			w.start()
			w.settle()
			o, _, err := readRecord[registry.Observed](t.Context(), w.store, registry.ObservedKey(me, web))
			must(t, err)
			if o.Active != "active" || o.File != string(w.file(tt.want)) || o.Generation != tt.gets {
				t.Errorf("%s: got %v, want %s to run", tt.name, o, tt.want)
			}
		})
	}
}
