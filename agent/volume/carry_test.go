package volume

import (
	"os"
	"os/exec"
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

func TestDirectoryOfAProgramOutsideTheClusterStays(t *testing.T) {
	for _, use := range []string{"working directory", "open file", "variable", "none"} {
		s := &Store{StateDirs: statedir.Dirs{Root: t.TempDir()}}
		dir := filepath.Join(s.StateDirs.Root, "var/lib/shop")
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		orders, err := os.Create(filepath.Join(dir, "orders"))
		if err != nil {
			t.Fatal(err)
		}
		program := exec.CommandContext(t.Context(), "sleep", "600")
		switch use {
		case "working directory":
			program.Dir = dir
		case "open file":
			program.Stdout = orders
		case "variable":
			program.Env = []string{"STATE_DIRECTORY=/var/lib/other:" + dir}
		}
		if err := program.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = program.Wait() }) // it is killed
		orders.Close()
		isUsed := use != "none"

		in := carry.Delivery{Mount: statedir.Mount{Volume: "state.shop"}}
		got, _ := s.receiveDirectory(t.Context(), in, strings.NewReader("")) // that archive is incomplete
		if strings.Contains(got.Refusal, "uses that directory") != isUsed {
			t.Errorf("%s: an arriving directory: %+v", use, got)
		}
		if err := s.discardDirectory("state.shop"); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(orders.Name()); (err == nil) != isUsed {
			t.Errorf("%s: after the unit has left: %v", use, err)
		}
	}
}
