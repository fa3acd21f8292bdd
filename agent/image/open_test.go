package image

import (
	"os"
	"path/filepath"
	"testing"
)

// TestOpenNowhere: a store with a whole path needs no working directory.
func TestOpenNowhere(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "gone")
	must(t, os.Mkdir(dir, 0o755))
	t.Chdir(dir)
	must(t, os.Remove(dir))
	if s, err := Open("/images/"); err != nil || s.Dir() != "/images" {
		t.Errorf("%v, %v", s, err)
	}
}
