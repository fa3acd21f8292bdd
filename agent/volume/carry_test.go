package volume

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/hook/volumes/carry"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/statedir"
	"github.com/clusterd/clusterd/registry/calls"
)

// machineWith returns a machine that has these files, given as a path and a text each.
func machineWith(t *testing.T, files ...string) *Store {
	t.Helper()
	s := &Store{StateDirs: statedir.Dirs{Root: t.TempDir()}}
	s.writeFiles(t, files...)
	return s
}

func (s *Store) writeFiles(t *testing.T, files ...string) {
	t.Helper()
	for i := 0; i < len(files); i += 2 {
		file := filepath.Join(s.StateDirs.Root, files[i])
		err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(files[i+1]), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
}

// carriedShop returns a new machine, to which /var/lib/shop has been carried.
func carriedShop(t *testing.T, from *Store) *Store {
	t.Helper()
	var archive bytes.Buffer
	if err := from.giveDirectory(t.Context(), "state.shop", request{Step: calls.CarrySend}, &archive); err != nil {
		t.Fatal(err)
	}
	to := machineWith(t)
	got, err := to.receiveDirectory(t.Context(), carry.Delivery{Mount: statedir.Mount{Volume: "state.shop"}}, &archive)
	if err != nil || got.Refusal != "" {
		t.Fatal(got, err)
	}
	return to
}

// keepsShop asks a machine to discard /var/lib/shop, and says whether the orders are still there.
func (s *Store) keepsShop(t *testing.T) bool {
	t.Helper()
	if err := s.giveDirectory(t.Context(), "state.shop", request{Step: calls.CarryDiscard}, io.Discard); err != nil {
		t.Fatal(err)
	}
	_, err := os.Stat(filepath.Join(s.StateDirs.Root, shopOrders))
	return err == nil
}

const shopOrders = "var/lib/shop/orders"

func TestDirectoryThatTheClusterDidNotMakeStays(t *testing.T) {
	first := machineWith(t, shopOrders, "1")
	second := carriedShop(t, first)
	third := carriedShop(t, first)
	if !first.keepsShop(t) {
		t.Error("data that was there before the unit is deleted")
	}
	if second.keepsShop(t) {
		t.Error("a directory that was carried there stays")
	}
	dir := filepath.Join(third.StateDirs.Root, "var/lib/shop")
	if err := os.Rename(dir, dir+".old"); err != nil {
		t.Fatal(err)
	}
	third.writeFiles(t, shopOrders, "of somebody else")
	if !third.keepsShop(t) {
		t.Error("another directory in the place of a carried one is deleted")
	}
}

func TestDirectoryOfAStoppedServiceStays(t *testing.T) {
	const packaged = "usr/lib/systemd/system/"
	for _, row := range []struct {
		file, line string
		stays      bool
	}{
		{packaged + "a.service", "StateDirectory=shop", true},
		{packaged + "a.service", "StateDirectory = other \\\n  \"shop/eu:link\"", true},
		{packaged + "shop.service", "StateDirectory=%N", true},
		{packaged + "a@.service", "StateDirectory=shop/%i", true},
		{packaged + "a.service", "ExecStart=/usr/bin/a --data=/var/lib/shop/db", true},
		{"etc/systemd/system/a.service.d/local.conf", "WorkingDirectory=%S/shop", true},
		{packaged + "a.service", "StateDirectory=shop2 other/shop", false},
		{packaged + "a.service", "#StateDirectory=shop", false},
		{packaged + "a.service", "ReadWritePaths=/var/lib /var/lib/shop2", false},
		{packaged + "a@.service", "StateDirectory=a-%i", false},
	} {
		s := carriedShop(t, machineWith(t, shopOrders, "1"))
		s.writeFiles(t, row.file, "[Service]\n"+row.line+"\n")
		if got := s.keepsShop(t); got != row.stays {
			t.Errorf("beside %s with %s, the directory stays: %v", row.file, row.line, got)
		}
	}
}

func TestCarriedFileKeepsItsHoles(t *testing.T) {
	const size = 64 << 20
	from := machineWith(t, shopOrders, "1")
	if err := os.Truncate(filepath.Join(from.StateDirs.Root, shopOrders), size); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(carriedShop(t, from).StateDirs.Root, shopOrders)
	info, err := os.Stat(file)
	if used := store.DiskBytes(file); err != nil || info.Size() != size || used > size/16 {
		t.Errorf("the copy takes %d bytes: %v, %v", used, info, err)
	}
}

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
		s := carriedShop(t, machineWith(t, shopOrders, "1"))
		dir := filepath.Join(s.StateDirs.Root, "var/lib/shop")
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
		if stays := s.keepsShop(t); stays != isUsed {
			t.Errorf("%s: after the unit has left, the directory stays: %v", use, stays)
		}
	}
}

func TestInnerDirectoryIsNotSentTwice(t *testing.T) {
	s := machineWith(t, "var/lib/par/kid/row", "1", "var/lib/private/par/dynamic/row", "2")
	if err := os.Symlink("../private/par/dynamic", filepath.Join(s.StateDirs.Root, "var/lib/par/dynamic")); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct{ volume, within, want string }{
		{"state.par..kid", "", `"exists":true`},
		{"state.par..kid", "/var/lib/par", `"exists":false`},
		{"state.par..dynamic", "/var/lib/par", `"private":true`},
	} {
		var answer strings.Builder
		err := s.giveDirectory(t.Context(), row.volume, request{Step: calls.CarryMeasure, Within: row.within}, &answer)
		if err != nil || !strings.Contains(answer.String(), row.want) {
			t.Errorf("%s within %q: %s, %v", row.volume, row.within, &answer, err)
		}
	}
}

func TestDataOfAnUnmountedDiskIsNotMeasured(t *testing.T) {
	s := New(store.New(t.TempDir(), t.TempDir()))
	full := t.TempDir()
	must(t, os.WriteFile(filepath.Join(full, "orders"), nil, 0o600))
	const image = "image-volume.db..data"
	empty := t.TempDir()
	present := s.Disk()
	for _, row := range []struct {
		name, place string
		disk        uint64
		isRefused   bool
	}{
		{"a directory on another disk", empty, present + 1, true},
		{"an image's volume on another disk", image, present + 1, true},
		{"a deleted directory", empty, present, false},
		{"a deleted volume", image, present, false},
		{"a directory that has never had files", empty, 0, false},
		{"files that were copied to this disk", full, present + 1, false},
	} {
		err := s.checkDisk(calls.CarryRequest{Step: calls.CarryMeasure, Directory: row.place, Disk: row.disk})
		if (err != nil) != row.isRefused {
			t.Errorf("%s: got %v", row.name, err)
		}
	}
}
