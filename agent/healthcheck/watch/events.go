package watch

import (
	"bytes"
	"encoding/binary"
	"os"

	"golang.org/x/sys/unix"
)

// events reports files that come and go in a directory.
type events struct{ *os.File }

func newEvents(dir string, mask uint32) (*events, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, err
	}
	if _, err := unix.InotifyAddWatch(fd, dir, mask|unix.IN_DELETE_SELF|unix.IN_ONLYDIR); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return &events{os.NewFile(uintptr(fd), "inotify")}, nil
}

// next waits for changes and names them, once each. all says that some were lost, so
// that everything has to be looked at.
func (e *events) next() (names []string, all bool, err error) {
	data := make([]byte, 16<<10)
	n, err := e.Read(data)
	if err != nil {
		return nil, false, err
	}
	seen := map[string]bool{}
	for data = data[:n]; len(data) >= unix.SizeofInotifyEvent; {
		mask := binary.NativeEndian.Uint32(data[4:])
		end := unix.SizeofInotifyEvent + binary.NativeEndian.Uint32(data[12:])
		name, _, _ := bytes.Cut(data[unix.SizeofInotifyEvent:end], []byte{0})
		data = data[end:]
		switch {
		case mask&(unix.IN_DELETE_SELF|unix.IN_IGNORED) != 0:
			return nil, false, os.ErrNotExist
		case mask&unix.IN_Q_OVERFLOW != 0:
			all = true
		case len(name) > 0 && !seen[string(name)]:
			seen[string(name)] = true
			names = append(names, string(name))
		}
	}
	return names, all, nil
}
