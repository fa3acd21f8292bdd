package filetree

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"
)

// Walk visits root, as ".", and everything below it, in lexical order. It follows no symbolic
// link. If visit returns [fs.SkipDir], nothing below that entry is visited.
func Walk(ctx context.Context, root string, visit func(Entry) error) error {
	return walker{visit: visit}.walk(ctx, Entry{Name: ".", Path: root})
}

// WalkLive is Walk for a directory that a container may write to. It passes over files that
// vanish, and reaches each file by [PathIn], so that no new link leads it elsewhere.
func WalkLive(ctx context.Context, dir string, visit func(Entry) error) error {
	return walker{visit: visit, live: true}.walk(ctx, Entry{Name: ".", Path: dir + "/."})
}

type walker struct {
	visit func(Entry) error
	live  bool
}

func (w walker) walk(ctx context.Context, e Entry) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := e.Lstat(); err != nil {
		return w.readError(e, err)
	}
	switch err := w.visit(e); {
	case err == fs.SkipDir:
		return nil
	case err != nil && w.live:
		return WithName(e.Name, err)
	case err != nil || e.Kind() != unix.S_IFDIR:
		return err
	}
	dir, err := e.Open()
	if err != nil {
		return w.readError(e, err)
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	if err != nil {
		return w.readError(e, err)
	}
	slices.Sort(names)
	for _, base := range names {
		child := Entry{Name: path.Join(e.Name, base), Path: path.Join(e.Path, base)}
		if w.live {
			child.Path = PathIn(dir, base)
		}
		if err := w.walk(ctx, child); err != nil {
			return err
		}
	}
	return nil
}

func (w walker) readError(e Entry, err error) error {
	switch {
	case !w.live:
		return err
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return WithName(e.Name, err)
}

// PathIn names a file by its open directory. Unlike a full path, this never exceeds PATH_MAX.
func PathIn(dir *os.File, base string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), base)
}

// WithName puts a file's quoted name before an error, in place of the path that was used.
func WithName(name string, err error) error {
	switch e := err.(type) {
	case *fs.PathError:
		err = e.Err
	case *os.LinkError:
		err = e.Err
	}
	return fmt.Errorf("%q: %w", name, err)
}
