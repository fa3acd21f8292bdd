package kernelwatch

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Files watches any number of paths; see inotify(7).
type Files struct{ queue }

// Event is a change at a watched path.
type Event struct {
	Mask  uint32
	Name  string // in the watched directory; empty: the watched path itself
	watch int
}

// Overflow says that events were lost, so anything may have changed.
func (e Event) Overflow() bool { return e.Mask&unix.IN_Q_OVERFLOW != 0 }

// NewFiles returns a watcher without paths.
func NewFiles() (*Files, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("watch files: %w; raise fs.inotify.max_user_instances", err)
	}
	return &Files{newQueue(fd, "inotify")}, nil
}

// Add watches the file that is now at path. It may be called again for the same path.
func (f *Files) Add(path string, mask uint32) error {
	_, err := f.add(path, mask)
	return err
}

// AddIfExists is Add, except that a missing path is no error.
func (f *Files) AddIfExists(path string, mask uint32) error {
	if err := f.Add(path, mask); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

func (f *Files) add(path string, mask uint32) (watch int, err error) {
	watch, err = unix.InotifyAddWatch(f.fd, path, mask)
	if err == unix.ENOSPC {
		return 0, fmt.Errorf("watch %s: %w; raise fs.inotify.max_user_watches", path, err)
	} else if err != nil {
		return 0, fmt.Errorf("watch %s: %w", path, err)
	}
	return watch, nil
}

// Pending returns the queued events, without waiting.
func (f *Files) Pending() (events []Event, err error) {
	_, err = f.drain(func(data []byte) {
		for len(data) > 0 { // each is a struct inotify_event and a padded name
			end := unix.SizeofInotifyEvent + binary.NativeEndian.Uint32(data[12:])
			events = append(events, Event{
				watch: int(int32(binary.NativeEndian.Uint32(data))),
				Mask:  binary.NativeEndian.Uint32(data[4:]),
				Name:  unix.ByteSliceToString(data[unix.SizeofInotifyEvent:end]),
			})
			data = data[end:]
		}
	})
	return events, err
}

// Next waits for events. If ctx ends first, it returns ctx.Err(), and the watcher stays usable.
func (f *Files) Next(ctx context.Context) (events []Event, err error) {
	waitErr := f.await(ctx, func() bool {
		events, err = f.Pending()
		return err != nil || len(events) > 0
	})
	return events, cmp.Or(waitErr, err)
}
