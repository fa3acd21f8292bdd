package network

import (
	"os"
	"path/filepath"
	"testing"
)

// A network that counted as removed would lose its bridge, and one without users may be removed.
func TestUnreadableFilesAreNotTakenForMissing(t *testing.T) {
	d, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"nets", "live"} {
		if err := os.MkdirAll(filepath.Join(d.own, dir), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink("loop", filepath.Join(d.own, dir, "loop")); err != nil { // not even root can read it
			t.Fatal(err)
		}
	}
	if _, err := Definitions(filepath.Join(d.own, "nets")).List(); err == nil {
		t.Error("List reports nothing")
	}
	if _, err := d.nets(); err == nil {
		t.Error("nets reports nothing")
	}
	if _, err := d.LiveOn("shop", func(int, uint64) bool { return true }); err == nil {
		t.Error("LiveOn reports nothing")
	}
}
