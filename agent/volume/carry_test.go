package volume

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/hook/volumes/carry"
	"github.com/clusterd/clusterd/agent/volume/statedir"
)

func TestNewDiskIsNoSharedDirectory(t *testing.T) {
	for entry, isShared := range map[string]bool{"lost+found": false, "orders": true} {
		s := &Store{StateDirs: statedir.Dirs{Root: t.TempDir()}}
		disk := t.TempDir()
		lib := filepath.Join(s.StateDirs.Root, "var/lib")
		for _, dir := range []string{lib, filepath.Join(disk, entry)} {
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Symlink(disk, filepath.Join(lib, "shop")); err != nil {
			t.Fatal(err)
		}
		in := carry.Delivery{Mount: statedir.Mount{Volume: "state.shop"}}
		got, err := s.receiveDirectory(t.Context(), in, strings.NewReader(""))
		isRefused := got.Refusal != ""
		if err != nil || got.IsShared != isShared || isRefused == isShared {
			t.Errorf("a disk with only %s: %+v, %v", entry, got, err)
		}
	}
}
