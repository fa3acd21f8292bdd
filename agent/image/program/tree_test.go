package program

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/image"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func newLayer(t *testing.T) string {
	layer := t.TempDir()
	must(t,
		os.WriteFile(layer+"/shop", []byte("binary"), 0o600), os.Chmod(layer+"/shop", 0o555),
		os.WriteFile(layer+"/page", []byte("text"), 0o600), os.Chmod(layer+"/page", 0o444),
		os.Chtimes(layer+"/page", time.Time{}, time.Unix(0, 0)),
		os.Chtimes(layer+"/shop", time.Time{}, time.Unix(0, 0)),
		os.Symlink("page", layer+"/link"),
	)
	return layer
}

func TestATreeOutlastsItsLayer(t *testing.T) {
	layer := newLayer(t)
	root := filepath.Join(t.TempDir(), "programs", "id")
	must(t, installTree(layer, root), installTree(layer, root), os.RemoveAll(layer))
	for name, want := range map[string]string{"shop": "binary", "link": "text"} {
		if got, err := os.ReadFile(filepath.Join(root, name)); string(got) != want {
			t.Errorf("%s has %q, %v", name, got, err)
		}
	}
	for _, name := range []string{"page", "shop"} {
		info, err := os.Stat(filepath.Join(root, name))
		must(t, err)
		if info.ModTime().Unix() == 0 {
			t.Errorf("%s has the same time in all versions", name)
		}
	}
}

func TestASetuidFileIsNotInstalled(t *testing.T) {
	layer := newLayer(t)
	dir := t.TempDir()
	must(t, os.Chmod(layer+"/shop", 0o555|os.ModeSetuid))
	if err := installTree(layer, dir+"/id"); err == nil {
		t.Error("it was installed")
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestOnlyTheNamedTreesAreRemoved(t *testing.T) {
	dir := t.TempDir()
	old := strings.Repeat("a", 64)
	present := strings.Repeat("b", 64)
	store, err := image.Open(filepath.Join(t.TempDir(), "images"))
	must(t, err, installTree(newLayer(t), dir+"/"+old), installTree(newLayer(t), dir+"/"+present))
	must(t, Remove(t.Context(), store, dir, []string{old}, time.Now()))
	if left, _ := filepath.Glob(dir + "/*"); !slices.Equal(left, []string{dir + "/" + present}) {
		t.Errorf("left: %v", left)
	}
}
