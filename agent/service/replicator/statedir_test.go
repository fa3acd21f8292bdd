package replicator

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/clusterd/clusterd/agent/volume/statedir"
	"github.com/clusterd/clusterd/registry"
)

func TestOnlyAnOwnDirectoryIsDeletedAfterItsCopyIntoThePool(t *testing.T) {
	s, primary, _ := newSite(t)
	dirs := statedir.Dirs{Root: t.TempDir()}
	primary.host.StateDirs = dirs
	fill := func(dir string) error { return os.WriteFile(filepath.Join(dir, "row"), nil, 0o600) }
	_, err := dirs.Install(statedir.Mount{Volume: "state.own"}, 0, fill)
	must(t, err)
	earlier := filepath.Join(dirs.Root, "var/lib/earlier")
	must(t, os.Mkdir(earlier, 0o700))
	must(t, fill(earlier))

	s.tell(func(o *registry.Dataset) { o.Volumes = []string{"state.earlier", "state.own"} })
	s.await(primary, "the volumes are replicated", inSync)
	for name, stays := range map[string]bool{"earlier": true, "own": false} {
		if got := exists(filepath.Join(dirs.Root, "var/lib", name, "row")); got != stays {
			t.Errorf("the directory %s stays: %v", name, got)
		}
		if !exists(filepath.Join(primary.store.Volumes().Dir("state."+name), "row")) {
			t.Errorf("the volume of %s lacks the data", name)
		}
	}
}
