package engine

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// TestWhatComesWithATextStaysAsLong: files that come with a unit are kept for as
// long as a text that names them is kept, and no longer.
func TestWhatComesWithATextStaysAsLong(t *testing.T) {
	w := newWorld(t, "machine m1")
	env := []byte("A=1\n")
	text := bundle.Append([]byte("[Container]\nImage=a\nEnvironmentFile=app.env\n"), []bundle.File{{Path: "app.env", Mode: 0o600, Hash: unit.HashOf(env)}})
	w.commit(registry.Op{Key: registry.FileKey(unit.HashOf(env)), Value: env})
	w.commit(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
	w.put(registry.UnitKey("web.service"), &registry.Unit{File: string(unit.HashOf(text)), Target: registry.Target_LAUNCHED, Generation: 1})
	x, now := w.index(nil), start
	files := func() int { return len(w.records(registry.Prefix(registry.FilesPrefix))) }
	wait := func() {
		for range 4 {
			now = now.Add(time.Minute)
			settle(t, w, x, now, func() string { return "files" })
		}
	}
	if wait(); files() != 2 {
		t.Fatalf("%d files are left while the unit is there, want its text and what comes with it", files())
	}
	w.say("unit web.service gone g2")
	if wait(); files() != 0 || len(x.Files.ByHash) != 0 {
		t.Fatalf("%d files are left, %d known", files(), len(x.Files.ByHash))
	}
}
