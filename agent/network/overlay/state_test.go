package overlay

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A restarted clusterd withdraws the addresses on each network that is not listed.
func TestDamagedFileHidesNoOtherNetwork(t *testing.T) {
	dir := t.TempDir()
	var sound State
	sound.Name = "shop.network"
	err := errors.Join(Dir(dir).Put(sound), os.WriteFile(filepath.Join(dir, "a.network"), []byte("{"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	if all, err := Dir(dir).List(); err == nil || len(all) != 1 || all[0].Name != sound.Name {
		t.Errorf("got %v, %v; want %s, and an error for the other", all, err, sound.Name)
	}
}
