package overlayd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

const suffix = ".network"

// files follows the directory of networks, and reads only the files that have changed.
type files struct {
	dir    overlay.Dir
	watch  *kernelwatch.Dir
	states map[unit.Network]overlay.State
	broken map[unit.Network]error // such a network keeps its last state
}

func watchFiles(ctx context.Context, dir overlay.Dir) (*files, error) {
	watch, err := kernelwatch.NewDir(string(dir), unix.IN_CLOSE_WRITE)
	if err != nil {
		return nil, err
	}
	f := &files{dir, watch, map[unit.Network]overlay.State{}, map[unit.Network]error{}}
	if _, err := f.next(ctx); err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

func (f *files) close() { f.watch.Close() }

// none says whether the path unit would find no file, either.
func (f *files) none() bool { return len(f.states)+len(f.broken) == 0 }

// list returns the networks in the order of their names, and why files can't be read.
func (f *files) list() (all []overlay.State, err error) {
	for _, n := range slices.Sorted(maps.Keys(f.states)) {
		all = append(all, f.states[n])
	}
	for _, n := range slices.Sorted(maps.Keys(f.broken)) {
		err = errors.Join(err, f.broken[n])
	}
	return all, err
}

// next reads the files that change next, all at first, and says whether any of them are networks.
func (f *files) next(ctx context.Context) (found bool, _ error) {
	names, err := f.watch.Next(ctx)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	for _, name := range names {
		n := unit.Network(name)
		if !strings.HasSuffix(name, suffix) || n[0] == '.' {
			continue
		}
		found = true
		delete(f.broken, n)
		switch s, err := f.dir.Get(n); {
		case errors.Is(err, fs.ErrNotExist):
			delete(f.states, n)
		case err != nil:
			f.broken[n] = fmt.Errorf("%w; remove %s/%s, and restart clusterd", err, f.dir, n)
		case s.Name != n:
			f.broken[n] = fmt.Errorf("read network %s: the file is of another network; remove %s/%[1]s", n, f.dir)
		default:
			f.states[n] = s
		}
	}
	return found, nil
}

// await returns when a network has changed, or at the deadline unless that is zero.
func (f *files) await(ctx context.Context, deadline time.Time) error {
	if !deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	for {
		switch found, err := f.next(ctx); {
		case found, f.none(), errors.Is(err, context.DeadlineExceeded):
			return nil
		case err != nil:
			return err
		}
	}
}
