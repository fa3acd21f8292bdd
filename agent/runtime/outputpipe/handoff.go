package outputpipe

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Socket is where the machine's reader takes handoffs.
const Socket = "/run/nsrun/output.sock"

// SocketName is what systemd calls the descriptor of [Socket].
const SocketName = "letters"

// Handoff tells the reader whose pipe it gets. With it go descriptors: the pipe's
// reading end, what its data goes to, the process, and, from one reader to the
// next, what is left of the data.
type Handoff struct {
	Name string // unique on this machine; letters, digits, - and _, 200 at most
	PID  int    // the container's first process, as the machine sees it
	Unit string // the systemd unit it runs in; may be empty
	Tag  string // what the journal calls it, if the unit's stream is lost
}

// ErrNoReader says that nobody takes handoffs on this machine.
var ErrNoReader = errors.New("nsrun-output isn't set up")

// Dial connects to the reader's socket. It doesn't need the reader to run.
// The error is [ErrNoReader] when there is no such socket.
func Dial(socket string) (fd int, err error) {
	fd, err = unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("open a socket: %w", err)
	}
	err = unix.Connect(fd, &unix.SockaddrUnix{Name: socket})
	if err == nil {
		return fd, nil
	}
	unix.Close(fd)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ECONNREFUSED) {
		return -1, ErrNoReader
	}
	return -1, &os.PathError{Op: "connect", Path: socket, Err: err}
}

// Send sends a handoff over a connection from [Dial]. The caller keeps its
// descriptors.
func (l Handoff) Send(conn int, fds ...int) error {
	if err := unix.Sendmsg(conn, l.encode(), unix.UnixRights(fds...), nil, unix.MSG_NOSIGNAL); err != nil {
		return fmt.Errorf("hand output to nsrun-output: %w", err)
	}
	return nil
}

func (l Handoff) encode() []byte {
	return fmt.Appendf(nil, "name=%s\npid=%d\nunit=%s\ntag=%s\n", l.Name, l.PID, l.Unit, l.Tag)
}

// Parse reads a handoff. Unknown lines come from a newer nsrun.
func Parse(text string) (Handoff, error) {
	var l Handoff
	texts := map[string]*string{"name": &l.Name, "unit": &l.Unit, "tag": &l.Tag}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		if text := texts[key]; text != nil {
			*text = value
		}
		if key == "pid" {
			n, err := strconv.ParseInt(value, 10, 32)
			if err != nil || n <= 0 {
				return Handoff{}, fmt.Errorf("pid=%q is not a process's id", value)
			}
			l.PID = int(n)
		}
	}
	if !validName(l.Name) {
		return Handoff{}, fmt.Errorf("name=%q can't name a pipe", l.Name)
	}
	if l.PID == 0 {
		return Handoff{}, errors.New("pid= is missing")
	}
	return l, nil
}

func validName(s string) bool {
	strange := func(c rune) bool {
		return (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && c != '-' && c != '_'
	}
	return s != "" && len(s) <= 200 && !strings.ContainsFunc(s, strange)
}
