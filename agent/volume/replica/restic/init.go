package restic

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/agent/atomicfile"
)

// Init creates the repository. restic refuses if there is one.
func (r *Repository) Init(ctx context.Context) error {
	if location := r.values[repositoryVariable]; filepath.IsAbs(location) {
		if err := removeOrphanedKeys(location); err != nil {
			return fmt.Errorf("clear an unfinished repository: %w", err)
		}
	}
	_, err := r.run(ctx, "/", "init")
	return err
}

// keyNameLength is that of a SHA-256 sum in hex.
const keyNameLength = 64

// removeOrphanedKeys undoes an init that was cut off between the key and the configuration. Beside
// a second key, restic would fail whenever it tries that one first. A directory with any other
// file stays as it is: its key may be all that can decrypt it.
func removeOrphanedKeys(dir string) error {
	var keys []string
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err == nil && (e.IsDir() || strings.Contains(e.Name(), "-tmp-")):
		case err == nil && path.Dir(name) == "keys" && len(e.Name()) == keyNameLength:
			keys = append(keys, filepath.Join(dir, name))
		default: // restic reports a directory that it can't use
			keys = nil
			return fs.SkipAll
		}
		return nil
	})
	for _, key := range keys {
		err = errors.Join(err, atomicfile.Remove(key))
	}
	return err
}
