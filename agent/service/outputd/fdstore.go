package outputd

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// store is systemd's store of descriptors, as sd_notify(3) describes it: what is
// stored there outlives the service. Without systemd it keeps nothing.
type store struct{ socket int }

func openStore(notify string) (store, error) {
	if notify == "" {
		return store{-1}, nil
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		err = unix.Connect(fd, &unix.SockaddrUnix{Name: notify})
	}
	if err != nil {
		return store{}, fmt.Errorf("connect to NOTIFY_SOCKET=%s: %w", notify, err)
	}
	return store{fd}, nil
}

func (s store) notify(text string, fds ...int) error {
	if s.socket < 0 {
		return nil
	}
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	if err := unix.Sendmsg(s.socket, []byte(text), rights, nil, unix.MSG_NOSIGNAL); err != nil {
		return fmt.Errorf("tell systemd %s: %w", strings.ReplaceAll(text, "\n", " "), err)
	}
	return nil
}

// keep puts descriptors into the store. systemd must not poll them: it would drop
// a pipe whose last writer has gone, with all that is still in it.
func (s store) keep(name string, fds ...int) error {
	return s.notify("FDSTORE=1\nFDPOLL=0\nFDNAME="+name, fds...)
}

func (s store) drop(name string) error { return s.notify("FDSTOREREMOVE=1\nFDNAME=" + name) }

type descriptor struct {
	number int
	name   string
}

// inherited returns the descriptors that systemd hands on, once.
func inherited() []descriptor {
	count, _ := strconv.Atoi(os.Getenv("LISTEN_FDS"))
	names := strings.Split(os.Getenv("LISTEN_FDNAMES"), ":")
	if os.Getenv("LISTEN_PID") != strconv.Itoa(os.Getpid()) {
		return nil
	}
	for _, name := range []string{"LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"} {
		os.Unsetenv(name)
	}
	var list []descriptor
	for i := range count {
		name := ""
		if i < len(names) {
			name = names[i]
		}
		list = append(list, descriptor{3 + i, name})
	}
	return list
}
