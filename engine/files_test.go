package engine

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
)

// TestAFileThatGoesAndReturns deletes a unit's file while the index is told of the
// unit: the copy of the registry is ahead of what is told. It comes back as
// garbage, and then as it was.
func TestAFileThatGoesAndReturns(t *testing.T) {
	w := newWorld(t, "machine m1\nunit a.service launched")
	all := w.records(registry.Everything())
	file := w.records(registry.Prefix(registry.FilesPrefix))[0]
	w.remove(file.Key)
	x := w.index(nil)
	x.Records.SetView(snapshot(w.records(registry.Everything())))
	for _, rec := range all {
		w.known[rec.Key] = rec.Modified
		x.apply(registry.Event{Record: rec}, start)
	}
	for _, step := range []struct{ file, want string }{
		{"", "put pending/a.service pin:file-missing"},
		{"garbage", "put pending/a.service pin:garbage"},
		{string(file.Value), "put assignments/m1/a.service launched"},
	} {
		if step.file != "" {
			w.commit(registry.Op{Key: file.Key, Value: []byte(step.file)})
			w.feed(x, start)
		}
		if got := w.carryOut(x.decided(start)); !strings.Contains(got, step.want) && !golden.Equal(t, got, step.want) {
			t.Fatalf("with the file %q: %q, want %q", step.file, got, step.want)
		}
		w.feed(x, start)
	}
}
