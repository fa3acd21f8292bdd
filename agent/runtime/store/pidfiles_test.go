package store

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyPIDFilesLeaveAKeptLayer(t *testing.T) {
	layer := t.TempDir()
	files := []struct {
		path, content string
		stays         bool
	}{
		{"upper/app/tmp/pids/server.pid", "1\n", false},
		{"upper/run/unsynced.pid", "", false},
		{"upper/etc/heater.pid", "p=1 i=2", true},
		{"upper/run/count", "1\n", true},
		{"outside/other.pid", "1\n", true},
	}
	for _, f := range files {
		path := filepath.Join(layer, f.path)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(f.content), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(layer+"/outside", layer+"/upper/link.pid"); err != nil {
		t.Fatal(err)
	}
	if removed, err := RemovePIDFiles(layer); err != nil || len(removed) != 2 {
		t.Errorf("removed %q: %v", removed, err)
	}
	for _, f := range files {
		if _, err := os.Stat(filepath.Join(layer, f.path)); (err == nil) != f.stays {
			t.Errorf("%s: stat gives %v; want it to stay: %t", f.path, err, f.stays)
		}
	}
}
