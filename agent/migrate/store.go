package migrate

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

func (f Files) dockerEnvFile() string { return filepath.Join(f.store.Base(), store.DockerEnvFile) }

// lacksDockerEnv finds the lowest layer of containers as 0.1 made it.
func (f Files) lacksDockerEnv() bool { return exists(f.store.Base()) && !exists(f.dockerEnvFile()) }

func (f Files) addDockerEnv() error {
	if err := os.WriteFile(f.dockerEnvFile(), nil, 0o644); err != nil { // it is empty, so never half written
		return err
	}
	return atomicfile.SyncDir(f.store.Base())
}

// leftovers returns the directory in which containers' directories were made ahead, and the
// temporary files of volumes' descriptions, which killed processes have left.
func (f Files) leftovers() (paths []string) {
	if spare := f.store.Path("spare"); exists(spare) {
		paths = append(paths, spare)
	}
	entries, _ := os.ReadDir(f.store.Volumes().Entry("")) // it does not exist before the first volume
	for _, e := range entries {
		volume, isDescription := strings.CutPrefix(e.Name(), ".about.")
		if !isDescription || !strings.HasSuffix(volume, ".new") {
			continue
		}
		// The name of a volume may end like that, too.
		if _, err := os.Lstat(f.store.Volumes().Entry(volume)); errors.Is(err, fs.ErrNotExist) {
			paths = append(paths, f.store.Volumes().Entry(e.Name()))
		}
	}
	return paths
}

func (f Files) hasLeftovers() bool { return len(f.leftovers()) > 0 }

func (f Files) removeLeftovers() error {
	for _, path := range f.leftovers() {
		if err := store.RemoveTree(path); err != nil {
			return err
		}
		if err := atomicfile.SyncDir(filepath.Dir(path)); err != nil {
			return err
		}
	}
	return nil
}
