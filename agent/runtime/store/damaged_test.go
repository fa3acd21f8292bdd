package store

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

func TestDamagedVolumeRecord(t *testing.T) {
	d := &Dir{data: t.TempDir(), run: t.TempDir()}
	create := func(name string) {
		t.Helper()
		must(t, d.Volumes().Create(name, VolumeInfo{Aliases: []string{name + ".volume"}}, os.Geteuid(), os.Getegid()))
	}
	create("db")
	must(t, os.Truncate(d.Volumes().infoFile("db"), 0))

	create("other")
	all, err := d.Volumes().List()
	if err != nil || len(all) != 2 || !errors.Is(all[0].Unreadable, kvfile.ErrDamaged) || all[1].Unreadable != nil {
		t.Fatalf("the list is %+v, %v", all, err)
	}
	// The record may have named a file system to mount.
	if _, err := d.Volumes().Ensure("db"); err == nil || !strings.Contains(err.Error(), d.Volumes().infoFile("db")) {
		t.Errorf("using the volume: %v, want an error with the file's name", err)
	}

	create("db")
	if name, err := d.Volumes().Find("db.volume"); name != "db" {
		t.Errorf("after the repair, the alias leads to %q, %v", name, err)
	}
	before, err := os.Stat(d.Volumes().infoFile("db"))
	must(t, err)
	create("db")
	if after, err := os.Stat(d.Volumes().infoFile("db")); err != nil || !os.SameFile(before, after) {
		t.Errorf("an unchanged record was written again: %v", err)
	}
}
