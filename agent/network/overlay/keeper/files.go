package keeper

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

const suffix = ".network"

// files follows the directory of networks, and reads only the files that have changed.
type files struct {
	dir     overlay.Dir
	fd      int
	inotify *os.File
	buffer  []byte
	states  map[unit.Network]overlay.State
	broken  map[unit.Network]error // such a network keeps its last state
}

func watchFiles(dir overlay.Dir) (*files, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("watch %s: %w; raise fs.inotify.max_user_instances", dir, err)
	}
	f := &files{dir, fd, os.NewFile(uintptr(fd), "inotify"), make([]byte, 64<<10), map[unit.Network]overlay.State{}, map[unit.Network]error{}}
	if err := f.readAll(); err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

func (f *files) close() { f.inotify.Close() }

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

func (f *files) readAll() error {
	const events = unix.IN_MOVE | unix.IN_CLOSE_WRITE | unix.IN_DELETE | unix.IN_DELETE_SELF | unix.IN_MOVE_SELF
	_, err := unix.InotifyAddWatch(f.fd, string(f.dir), events)
	var entries []os.DirEntry
	if err == nil {
		entries, err = os.ReadDir(string(f.dir))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("watch %s: %w", f.dir, err)
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(f.states)), maps.Keys(f.broken))
	for _, e := range entries {
		names = append(names, unit.Network(e.Name()))
	}
	f.read(names)
	return nil
}

// read reads the files of these names that are networks, and says whether there were any.
func (f *files) read(names []unit.Network) (found bool) {
	slices.Sort(names)
	for _, n := range slices.Compact(names) {
		if !strings.HasSuffix(string(n), suffix) || n[0] == '.' {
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
	return found
}

// await returns when a network has changed, or at the deadline unless that is zero.
func (f *files) await(deadline time.Time) error {
	f.inotify.SetReadDeadline(deadline) // it fails only after close, as the read does
	for {
		n, err := f.inotify.Read(f.buffer)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		} else if err != nil {
			return fmt.Errorf("watch %s: %w", f.dir, err)
		}
		var names []unit.Network
		for events := f.buffer[:n]; len(events) > 0; {
			end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(events[12:]))
			if end == unix.SizeofInotifyEvent { // events were lost, or the directory is gone
				return f.readAll()
			}
			names = append(names, unit.Network(unix.ByteSliceToString(events[unix.SizeofInotifyEvent:end])))
			events = events[end:]
		}
		if f.read(names) {
			return nil
		}
	}
}
