package bundle

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// TestBundleIsCompleteOrAbsent: what comes with a text is there unchanged, or nothing is; what
// was spoiled is written again.
func TestBundleIsCompleteOrAbsent(t *testing.T) {
	store := mem.New(mem.Options{})
	env := []byte("A=1\n")
	text := bundle.Append([]byte("[Container]\n"), []bundle.File{
		{Path: "app.env", Mode: 0o600, Hash: unit.HashOf(env)},
		{Path: "conf", Mode: 0o755},
		{Path: "conf/app.env", Mode: 0o644, Hash: unit.HashOf(env)},
	})
	dir := filepath.Join(t.TempDir(), "files")
	there := filepath.Join(dir, string(unit.HashOf(text)))
	if err := install(t.Context(), store, dir, text); err == nil {
		t.Error("files that the registry doesn't have are not an error")
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("%v is left of files that can't be fetched", left)
	}
	if _, err := store.Commit(t.Context(), nil, []registry.Op{{Key: registry.FileKey(unit.HashOf(env)), Value: env}}); err != nil {
		t.Fatal(err)
	}
	for _, spoil := range []func() error{
		func() error { return nil },
		func() error { return os.WriteFile(filepath.Join(there, "conf/app.env"), nil, 0o644) },
		func() error { return os.Remove(filepath.Join(there, "app.env")) },
	} {
		if err := spoil(); err != nil {
			t.Fatal(err)
		}
		if err := install(t.Context(), store, dir, text); err != nil {
			t.Fatal(err)
		}
		for name, mode := range map[string]os.FileMode{"app.env": 0o600, "conf/app.env": 0o644} {
			content, err := os.ReadFile(filepath.Join(there, name))
			info, _ := os.Stat(filepath.Join(there, name))
			if err != nil || string(content) != string(env) || info.Mode() != mode {
				t.Errorf("%s holds %q, %v", name, content, err)
			}
		}
	}
}
