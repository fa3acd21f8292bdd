package fence

import (
	"errors"
	"io/fs"
	"os"

	"github.com/clusterd/clusterd/agent/atomicfile"
)

// Disk is where a switch keeps its files, which scripts read, too. A simulated machine
// brings its own.
type Disk interface {
	// Read fails with fs.ErrNotExist when there is no such file.
	Read(path string) (string, error)
	// Replace writes a file so that its readers see the old or the new text, never half of it.
	Replace(path, text string) error
	// Remove does nothing when there is no such file.
	Remove(path string) error
	// Names are those of the files in a directory.
	Names(dir string) ([]string, error)
}

// realDisk is the machine's. The directories are in memory, so nothing is synced.
type realDisk struct{}

func (realDisk) Read(path string) (string, error) {
	text, err := os.ReadFile(path)
	return string(text), err
}

func (realDisk) Replace(path, text string) error { return atomicfile.WritePublic(path, []byte(text)) }

func (realDisk) Remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (realDisk) Names(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}
