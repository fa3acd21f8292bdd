package tools

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry/api"
)

// terminal is a pseudo terminal that a service works on. A nil one does nothing.
type terminal struct {
	master *os.File
	slave  *os.File // open until the service has ended: without it there is nothing to read yet
	path   string
}

func openTerminal(size api.TTYSize) (*terminal, error) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, fmt.Errorf("open a terminal: %w", err)
	}
	t := &terminal{master: master}
	number := 0
	err = t.control(func(fd int) (err error) {
		if err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err == nil {
			number, err = unix.IoctlGetInt(fd, unix.TIOCGPTN)
		}
		return err
	})
	if err == nil {
		t.path = fmt.Sprintf("/dev/pts/%d", number)
		t.slave, err = os.OpenFile(t.path, os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		master.Close()
		return nil, fmt.Errorf("open a terminal: %w", err)
	}
	t.resize(size)
	return t, nil
}

func (t *terminal) control(do func(fd int) error) error {
	raw, err := t.master.SyscallConn()
	if err != nil {
		return err
	}
	var done error
	if err := raw.Control(func(fd uintptr) { done = do(int(fd)) }); err != nil {
		return err
	}
	return done
}

// properties are the arguments by which systemd-run gives the terminal to a service. Without
// a TERM, newer systemds ask the terminal for its name, and take what was typed ahead for the
// answer. vt220 is what older ones set; the caller's own TERM comes later, and counts.
func (t *terminal) properties() []string {
	return []string{"--setenv=TERM=vt220", "--property=TTYPath=" + t.path, "--property=StandardInput=tty", "--property=StandardOutput=tty", "--property=StandardError=tty"}
}

// resize tells the programs on the terminal, too. A size of zero changes nothing.
func (t *terminal) resize(size api.TTYSize) {
	if t == nil || size.Rows == 0 || size.Columns == 0 {
		return
	}
	_ = t.control(func(fd int) error { // fails only when the terminal is closed
		return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: size.Rows, Col: size.Columns})
	})
}

// ended says that the service no longer has the terminal.
func (t *terminal) ended() {
	if t != nil {
		t.slave.Close()
	}
}

func (t *terminal) close() {
	t.slave.Close()
	t.master.Close()
}

// input is what a client sends for a program. It is always read at once, and waits here
// until the program reads it: so the client's end is noticed.
type input struct {
	session *api.Session
	to      io.Writer

	mu      sync.Mutex
	waiting []byte
	ended   bool
	more    chan struct{}
}

// receive takes frames from the session, until that ends; then it calls gone.
func (in *input) receive(tty *terminal, gone func()) {
	defer gone()
	for {
		kind, data, err := in.session.Receive()
		if err != nil {
			return
		}
		switch kind {
		case api.FrameSize:
			var size api.TTYSize
			if json.Unmarshal(data, &size) == nil {
				tty.resize(size)
			}
		case api.FrameInput:
			if !in.add(data) {
				return
			}
		}
	}
}

// add says whether there was room.
func (in *input) add(data []byte) bool {
	in.mu.Lock()
	in.waiting = append(in.waiting, data...)
	in.ended = in.ended || len(data) == 0
	fits := len(in.waiting) <= api.InputAhead
	in.mu.Unlock()
	select {
	case in.more <- struct{}{}:
	default:
	}
	return fits
}

// feed gives the program what came, until ctx or the input ends.
func (in *input) feed(ctx context.Context) {
	for {
		select {
		case <-in.more:
		case <-ctx.Done():
			return
		}
		in.mu.Lock()
		data, ended := in.waiting, in.ended
		in.waiting = nil
		in.mu.Unlock()
		_, _ = in.to.Write(data) // a program that reads no more has what it wanted
		if len(data) > 0 {
			_ = in.session.Send(api.FrameTaken, binary.BigEndian.AppendUint32(nil, uint32(len(data))))
		}
		if pipe, ok := in.to.(*os.File); ok && ended {
			pipe.Close()
			return
		}
	}
}
