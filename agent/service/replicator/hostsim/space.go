package hostsim

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/volume/pool"
	"github.com/clusterd/clusterd/registry/volume/space"
)

// Bulk is the text of a file that takes so many MiB.
func Bulk(mib int) string { return fmt.Sprint("bulk ", mib) }

func bytesOf(text string) int64 {
	if number, is := strings.CutPrefix(text, "bulk "); is {
		mib, _ := strconv.ParseInt(number, 10, 64) // Bulk wrote it
		return mib << 20
	}
	return int64(len(text))
}

// LongName stands for a name that makes its path too long for a stream.
const LongName = "too-long"

func (s storage) FreeSpace() (bytes int64, err error) {
	s.Disk.mu.Lock()
	defer s.Disk.mu.Unlock()
	return s.freeBytes(), nil
}

// Take adds the space of all the machine's images to the pool.
func (s storage) Take(context.Context, int64, bool) {
	s.Disk.mu.Lock()
	defer s.Disk.mu.Unlock()
	s.sizeBytes += s.ImageBytes.Swap(0)
}

// SetDemand only notes the demand: a simulated pool has a disk of its own.
func (s storage) SetDemand(d space.Demand) { s.Demand.Store(&d) }

func (s storage) VisibleFreeBytes() (int64, error)     { return s.FreeSpace() }
func (s storage) Reclaim(context.Context) error        { return s.SyncFS(s.pool) }
func (s storage) Shrink(context.Context) (bool, error) { return false, nil }
func (s storage) TidyQuotas() error                    { return nil }
func (s storage) Holes() (sends, receives bool)        { return true, true }

// Nested finds none: simulated programs make no subvolumes.
func (s storage) Nested(string) ([]string, error) { return nil, nil }
func (s storage) Flatten(string) error            { return nil }

func (s storage) Limit(path string, bytes int64) (used int64, err error) {
	err = s.do("Limit", path, func() error {
		found, err := s.find(path)
		if err != nil {
			return err
		}
		if delete(s.limits, found.flushed.id); bytes > 0 {
			s.limits[found.flushed.id], used = bytes, usedBytes(found.flushed)
		}
		if s.Counting.Load() {
			used = pool.Counting
		}
		return nil
	})
	return used, err
}

// LimitOf returns the limit of a subvolume; 0: it has none.
func (d *Disk) LimitOf(path string) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if found, err := d.find(path); err == nil {
		return d.limits[found.flushed.id]
	}
	return 0
}

// checkLimit refuses writes to a subvolume that has reached its limit.
func (d *Disk) checkLimit(path string) error {
	for top := path; len(d.limits) > 0 && d.inPool(top); top = filepath.Dir(top) {
		if s, err := d.find(top); err == nil && d.limits[s.flushed.id] > 0 {
			if d.flush(top, s); usedBytes(s.flushed) >= d.limits[s.flushed.id] {
				return &fs.PathError{Op: "write", Path: path, Err: unix.EDQUOT}
			}
		}
	}
	return nil
}

func (s storage) Measure(_ context.Context, paths ...string) ([]pool.Usage, error) {
	all, first, shared := make([]pool.Usage, len(paths)), map[*node]int{}, map[*node]bool{}
	return all, s.do("Measure", s.pool, func() error {
		for i, path := range paths {
			if found, err := s.find(path); err == nil {
				found.flushed.walk("", func(_ string, n *node) {
					if _, seen := first[n]; !seen {
						first[n] = i
					}
					shared[n] = first[n] != i
				})
			}
		}
		for n, i := range first {
			if all[i].AddedBytes += bytesOf(n.data); !shared[n] {
				all[i].OwnBytes += bytesOf(n.data)
			}
		}
		return nil
	})
}

func longPaths(tree *node) (found []string) {
	tree.walk("", func(path string, _ *node) {
		if filepath.Base(path) == LongName {
			found = append(found, path[1:])
		}
	})
	return found
}

func (s storage) LongPaths(dir string) (found []string, err error) {
	err = s.do("LongPaths", dir, func() error {
		top, err := s.find(dir)
		if err == nil {
			found = longPaths(top.flushed)
		}
		return err
	})
	return found, err
}

func (s storage) SnapshotShort(from, to string) (omitted []string, err error) {
	err = s.add("SnapshotShort", to, func() error {
		source, err := s.find(from)
		if err != nil {
			return err
		}
		s.commit(true)
		defer s.commit(false)
		tree, made := source.flushed, s.newSubvolume()
		if omitted, made.readOnly = longPaths(tree), true; len(omitted) == 0 {
			made.changed = source.changed
		}
		for _, path := range omitted {
			tree = tree.with(path, nil)
		}
		return s.place(to, tree.as(made))
	})
	return omitted, err
}
