package migration

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/unit"
)

// servers is a directory with an empty file for each unit with data whose latest run has listened. An
// exposed port alone does not make a server: a worker often has the image and the volume of one.
type servers string

func (dir servers) file(u unit.Name) string { return filepath.Join(string(dir), string(u)) }

func (dir servers) has(u unit.Name) bool {
	_, err := os.Stat(dir.file(u))
	return err == nil
}

func (dir servers) add(u unit.Name) error {
	if err := os.MkdirAll(string(dir), 0o700); err != nil {
		return err
	}
	return os.WriteFile(dir.file(u), nil, 0o600)
}

func (dir servers) remove(u unit.Name) error {
	if err := os.Remove(dir.file(u)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
