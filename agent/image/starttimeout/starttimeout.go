package starttimeout

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	most  = 3 * time.Minute  // without a sign of life
	every = 10 * time.Second // at most, systemd is told

	socketVariable = "NOTIFY_SOCKET"
	pipeVariable   = "NSRUN_LIFE_FD" // the pipe to the nsrun that systemd listens to
	pipeFD         = 3               // the first of exec.Cmd.ExtraFiles
)

// Extender passes on signs of life. A nil one does nothing; it may be used by several
// goroutines at once.
type Extender struct {
	notify func()

	mu   sync.Mutex
	last time.Time
}

// New returns an Extender set up from the environment; nil means that nobody is waiting.
func New() *Extender {
	if fd, err := strconv.Atoi(os.Getenv(pipeVariable)); err == nil && fd == pipeFD {
		unix.CloseOnExec(fd)
		return &Extender{notify: func() { _, _ = unix.Write(fd, []byte{'.'}) }}
	}
	if socket := os.Getenv(socketVariable); socket != "" {
		extender, _ := direct(socket) // as long as the process lives
		return extender
	}
	return nil
}

// direct is an Extender that tells systemd itself, until stop is called.
func direct(socket string) (extender *Extender, stop func()) {
	extender = &Extender{notify: func() { _ = send(socket) }} // if this fails, the start only times out sooner
	return extender, onReload(filepath.Dir(socket), extender.repeat)
}

// Extend says that there was progress.
func (l *Extender) Extend() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); l.last.IsZero() || now.Sub(l.last) >= every {
		l.last = now
		l.notify()
	}
}

// repeat repeats the last sign, unless that was so long ago that the time is up.
func (l *Extender) repeat() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.last) < most {
		l.notify()
	}
}

// Run is cmd.Run for a program that has an [Extender]: its signs reach systemd as this
// process's own. cmd has no ExtraFiles.
func Run(cmd *exec.Cmd) error {
	socket := os.Getenv(socketVariable)
	if socket == "" {
		return cmd.Run()
	}
	signs, pipe, err := os.Pipe()
	if err != nil {
		return err
	}
	cmd.ExtraFiles = []*os.File{pipe}
	cmd.Env = append(cmd.Environ(), socketVariable+"=", fmt.Sprintf("%s=%d", pipeVariable, pipeFD))
	err = cmd.Start()
	pipe.Close()
	if err != nil {
		signs.Close()
		return err
	}
	extender, stop := direct(socket)
	defer stop()
	var passing sync.WaitGroup
	passing.Go(func() {
		for buf := make([]byte, 16); ; {
			if _, err := signs.Read(buf); err != nil {
				return
			}
			extender.Extend()
		}
	})
	err = cmd.Wait()
	passing.Wait() // the program's end closed the pipe
	signs.Close()
	return err
}

// send asks systemd for more time. It doesn't wait when systemd is busy: there is a next time.
func send(socket string) error {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	// x/sys writes the leading @ of an abstract address as the NUL it stands for.
	return unix.Sendto(fd, fmt.Appendf(nil, "EXTEND_TIMEOUT_USEC=%d", most.Microseconds()), unix.MSG_NOSIGNAL|unix.MSG_DONTWAIT, &unix.SockaddrUnix{Name: socket})
}
