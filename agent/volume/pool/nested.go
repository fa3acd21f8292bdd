package pool

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Nested returns the sorted, relative paths of the subvolumes directly inside one. Its snapshots
// lack their content. The number of files doesn't matter.
func Nested(path string) (found []string, err error) {
	f, id, err := openSubvolume(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var unnamed error
	err = search(f, query{tree: rootTree, first: id, last: id, kind: rootRefItem}, func(i item) bool {
		const nameAt = 18
		var dir string
		if _, dir, unnamed = lookUp(f, id, i.uint64At(0)); unnamed == nil {
			found = append(found, dir+string(i.data[nameAt:]))
		}
		return unnamed == nil
	})
	slices.Sort(found)
	return found, errors.Join(err, unnamed)
}

// Flatten turns the subvolumes inside one into directories with the same content. Nothing may be
// using it. After a crash each is whole in one form or the other, and Flatten can be called again.
func Flatten(path string) error {
	spare := filepath.Join(path, ".flattening")
	for {
		if err := removeTree(spare); err != nil {
			return err
		}
		nested, err := Nested(path)
		if err != nil || len(nested) == 0 {
			return err
		}
		inner := filepath.Join(path, nested[0])
		if err = errors.Join(CopyTree(inner, spare), setReadOnly(inner, false), atomicfile.SyncFS(path)); err == nil {
			err = unix.Renameat2(unix.AT_FDCWD, spare, unix.AT_FDCWD, inner, unix.RENAME_EXCHANGE)
		}
		if err != nil {
			return errors.Join(fmt.Errorf("turn the subvolume %q into a directory: %w", nested[0], err), removeTree(spare))
		}
	}
}

// removeTree deletes a directory without subvolumes, or a subvolume with those inside it.
func removeTree(path string) error {
	if !isSubvolume(path) {
		return os.RemoveAll(path)
	}
	nested, err := Nested(path)
	if err == nil && len(nested) > 0 {
		err = setReadOnly(path, false)
	}
	for _, inner := range nested {
		err = errors.Join(err, removeTree(filepath.Join(path, inner)))
	}
	return errors.Join(err, Delete(path))
}

func setReadOnly(path string, readOnly bool) error {
	return run("btrfs", "property", "set", "-t", "subvol", "-f", path, "ro", fmt.Sprint(readOnly))
}
