package kernelwatch

import (
	"context"
	"maps"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// Dir follows the names in one directory. It misses no removal, even when events are lost.
type Dir struct {
	files   *Files
	path    string
	mask    uint32
	watch   int             // 0: the directory has to be listed
	present map[string]bool // as last reported
}

// NewDir follows the files that are renamed or removed in a directory, and the events in mask.
func NewDir(path string, mask uint32) (*Dir, error) {
	files, err := NewFiles()
	if err != nil {
		return nil, err
	}
	mask |= unix.IN_MOVE | unix.IN_DELETE | unix.IN_DELETE_SELF | unix.IN_MOVE_SELF | unix.IN_ONLYDIR
	return &Dir{files: files, path: path, mask: mask, present: map[string]bool{}}, nil
}

// Close ends the watch.
func (d *Dir) Close() { d.files.Close() }

// Next returns the sorted names of files that may have come, changed or gone. The first call
// returns all names at once, and later ones wait like [Files.Next]. If the directory is gone,
// the names that it had are returned together with [os.ErrNotExist].
func (d *Dir) Next(ctx context.Context) (names []string, err error) {
	if d.watch != 0 {
		names, err = d.changes(ctx)
	}
	if d.watch == 0 {
		names = slices.AppendSeq(names, maps.Keys(d.present))
		err = d.list()
		names = slices.AppendSeq(names, maps.Keys(d.present))
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func (d *Dir) changes(ctx context.Context) (names []string, _ error) {
	events, err := d.files.Next(ctx)
	for _, e := range events {
		switch {
		case e.watch != d.watch && !e.Overflow(): // of a directory that was at the path before
		case e.Name == "": // events were lost, or the directory is gone
			d.watch = 0
		case e.Mask&(unix.IN_DELETE|unix.IN_MOVED_FROM) != 0:
			names = append(names, e.Name)
			delete(d.present, e.Name)
		default:
			names = append(names, e.Name)
			d.present[e.Name] = true
		}
	}
	return names, err
}

func (d *Dir) list() (err error) {
	clear(d.present)
	if d.watch, err = d.files.add(d.path, d.mask); err != nil {
		return err
	}
	entries, err := os.ReadDir(d.path)
	for _, e := range entries {
		d.present[e.Name()] = true
	}
	return err
}
