package paths

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

var errTooLarge = suggest.Fix(fmt.Sprintf("it is too large to travel as files: each may have %d KiB, and at most %d together %d MiB", bundle.SizeMax>>10, bundle.CountMax, bundle.TotalMax>>20),
	"put it into the image, or into Volumes of x-cluster")

func unreadable(err error) error {
	return suggest.Fix(err.Error(), "make it readable, and put files in the place of links that lead out of it")
}

// ReadFile reads a file that may travel with a unit, or be a secret.
func ReadFile(file string) (compose.File, error) { return ReadAs(file, file) }

// ReadAs is ReadFile, with errors that name the file as the user has written it.
func ReadAs(file, written string) (compose.File, error) {
	return readFile(os.DirFS(filepath.Dir(file)), filepath.Base(file), written)
}

func readFile(dir fs.FS, name, shown string) (f compose.File, err error) {
	info, err := fs.Stat(dir, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f, suggest.Fix(shown+" does not exist", "create it")
	case err != nil:
		return f, unreadable(err)
	case !info.Mode().IsRegular():
		return f, suggest.Fix(shown+" is not a regular file", "only files and directories can travel")
	case info.Size() > bundle.SizeMax:
		return f, errTooLarge
	}
	if f.Content, err = fs.ReadFile(dir, name); err != nil {
		return f, unreadable(err)
	}
	f.Mode = info.Mode().Perm()
	return f, nil
}

// withholds says whether a file must not be among those that viewers can read, by any of its names.
func withholds(file string, withheld []string) bool {
	info, err := os.Stat(file)
	return err == nil && !info.IsDir() && (isEnvFile(file) || isAmong(file, withheld))
}

// isAmong says whether a file is one of others, by any of its names.
func isAmong(file string, others []string) bool {
	info, err := os.Stat(file)
	return err == nil && slices.ContainsFunc(others, func(other string) bool {
		same, err := os.Stat(other)
		return err == nil && os.SameFile(info, same)
	})
}

func hasKey(f compose.File) bool { return bytes.Contains(f.Content, []byte("PRIVATE KEY-----")) }

// IsPrivate says whether a file that was read may travel only as a secret.
func IsPrivate(file string, f compose.File, withheld []string) bool {
	return hasKey(f) || withholds(file, withheld)
}

// collect reads a path's files into d.
func (p Project) collect(d *Path, name string, inner map[string]*Path) error {
	total := 0
	add := func(at string, f compose.File) error {
		if f.Path, total = at, total+len(f.Content); total > bundle.TotalMax || len(d.Files) == bundle.CountMax {
			return errTooLarge
		}
		if d.Files = append(d.Files, f); hasKey(f) {
			d.Keys = append(d.Keys, Shown(path.Join(name, at)))
		}
		return nil
	}
	if d.IsFile {
		f, err := ReadFile(p.abs(name))
		if err != nil {
			return err
		}
		return add(".", f)
	}
	root, err := os.OpenRoot(p.abs(name)) // no link leads out of it
	if err != nil {
		return unreadable(err)
	}
	defer root.Close()
	var walk func(at string) error
	walk = func(at string) error {
		whole := path.Join(name, at)
		info, err := fs.Stat(root.FS(), at)
		switch other := inner[whole]; {
		case other != nil && other.Kind == Volume, unitdir.IsToolFile(path.Base(at)):
			return nil
		case withholds(p.abs(whole), p.Withheld), other != nil && other.Kind == Secret:
			d.LeftOut = append(d.LeftOut, Shown(whole))
			return nil
		case err != nil:
			return unreadable(err)
		case !info.IsDir():
			f, err := readFile(root.FS(), at, Shown(whole))
			if err != nil {
				return err
			}
			return add(at, f)
		}
		entries, err := fs.ReadDir(root.FS(), at)
		if err != nil {
			return unreadable(err)
		}
		err = add(at, compose.File{Mode: fs.ModeDir | info.Mode().Perm()})
		for i := 0; i < len(entries) && err == nil; i++ {
			err = walk(path.Join(at, entries[i].Name()))
		}
		return err
	}
	return walk(".")
}
