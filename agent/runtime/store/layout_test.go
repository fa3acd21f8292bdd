package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// mounted leaves in a container's directory what a volatile overlay leaves there.
func mounted(t *testing.T, d *Dir, name string) {
	t.Helper()
	volatile := d.Container(name) + "/work/work/incompat/volatile"
	must(t, errors.Join(os.MkdirAll(volatile, 0o700), os.WriteFile(volatile+"/dirty", nil, 0)))
	for _, dir := range []string{volatile, filepath.Dir(volatile), filepath.Dir(filepath.Dir(volatile))} {
		must(t, os.Chmod(dir, 0))
	}
}

func listing(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	must(t, err)
	text := ""
	for _, e := range entries {
		text += " " + e.Name()
	}
	return text
}

func TestRemovalLeavesNothing(t *testing.T) {
	for name, written := range map[string]string{
		"nothing written":       "",
		"a file":                "upper/etc",
		"a whiteout":            "upper/.wh",
		"half a volume":         fillName + "/x",
		"half a copy of a file": "work/work/#1",
	} {
		t.Run(name, func(t *testing.T) {
			d := testDir(t)
			if _, err := claim(t, d, Record{Name: "one"}); err != nil {
				t.Fatal(err)
			}
			if file := d.Container("one") + "/" + written; written == "" {
				mounted(t, d, "one")
			} else if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte("mine"), 0o644)); err != nil {
				t.Fatal(err)
			}
			must(t, d.Remove("one"))
			if got := listing(t, d.data+"/containers") + listing(t, d.data+"/trash") + listing(t, d.data+"/making"); got != "" {
				t.Errorf("left:%s", got)
			}
		})
	}
}

func TestSweepDeletesHalfMadeDirectories(t *testing.T) {
	d := testDir(t)
	for _, dir := range []string{"making/.base/etc", "making/one/upper"} {
		must(t, os.MkdirAll(d.Path(dir), 0o755))
	}
	must(t, d.sweep())
	if got := listing(t, d.data) + listing(t, d.data+"/making"); got != " containers lock making trash" {
		t.Errorf("left:%s", got)
	}
}

// Starts, ends and sweeps at once: each container has all its parts, to the end.
func TestStartsRemovalsAndSweepsAtOnce(t *testing.T) {
	d := testDir(t)
	must(t, d.makeDirs())
	var starts, sweeps sync.WaitGroup
	done := make(chan struct{})
	sweeps.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				if err := d.sweep(); err != nil {
					t.Error(err)
				}
			}
		}
	})
	for i := range 4 {
		starts.Go(func() {
			for range 30 {
				name := fmt.Sprint("c", i)
				if _, err := claim(t, d, Record{Name: name}); err != nil {
					t.Error(err)
					return
				}
				if got := listing(t, d.Container(name)); got != " record upper work" {
					t.Errorf("%s has:%s", name, got)
				}
				if err := d.Remove(name); err != nil {
					t.Error(err)
				}
			}
		})
	}
	starts.Wait()
	close(done)
	sweeps.Wait()
}
