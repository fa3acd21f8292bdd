package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"syscall"
)

// The descriptors of a new process. The sockets are in the order of the socket unit.
const (
	httpFD = 3 + iota
	httpsFD
	controlFD
	readyFD // only of a successor
)

var errNoService = errors.New("serve: systemd has passed no sockets or directories; start clusterd-ingress.socket instead")

// sockets are those that systemd holds. Closing a listener refuses no connection.
type sockets struct {
	files                []*os.File // for a successor
	http, https, control net.Listener
}

func inherit(successor bool) (*sockets, error) {
	if os.Getenv("LISTEN_FDS") != "3" || !successor && os.Getenv("LISTEN_PID") != strconv.Itoa(os.Getpid()) {
		return nil, errNoService
	}
	s := &sockets{}
	for _, want := range []struct {
		fd       int
		network  string
		listener *net.Listener
	}{{httpFD, "tcp", &s.http}, {httpsFD, "tcp", &s.https}, {controlFD, "unix", &s.control}} {
		syscall.CloseOnExec(want.fd)
		file := os.NewFile(uintptr(want.fd), "socket")
		l, err := net.FileListener(file)
		if err != nil {
			return nil, fmt.Errorf("use descriptor %d from systemd: %w", want.fd, err)
		}
		if l.Addr().Network() != want.network {
			return nil, fmt.Errorf("use descriptor %d from systemd: it is not a %s socket; see systemctl cat clusterd-ingress.socket", want.fd, want.network)
		}
		s.files, *want.listener = append(s.files, file), l
	}
	return s, nil
}

// close also closes the files, so that a stop of the socket unit frees the ports.
func (s *sockets) close() {
	for i, l := range []net.Listener{s.http, s.https, s.control} {
		l.Close()
		s.files[i].Close()
	}
}

func portOf(l net.Listener) int { return l.Addr().(*net.TCPAddr).Port }
