package prober

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// process is the main process of a run. Its pidfd keeps no namespace alive, and can't come to mean another process.
type process struct {
	PID     int
	pidfd   int
	seen    time.Time // first
	isApart bool      // it is known not to be in the machine's network

	container string // its name, once it was looked for
}

// openProcess returns nil if there is no such process.
func openProcess(pid int) *process {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return nil
	}
	p := &process{PID: pid, pidfd: fd, seen: time.Now(), isApart: hasOwnNetwork(pid)}
	if p.hasEnded() {
		p.close()
		return nil
	}
	return p
}

func hasOwnNetwork(pid int) bool {
	var its, ours unix.Stat_t
	own, err := ownNetwork()
	err = errors.Join(err, unix.Fstat(own, &ours), unix.Stat(fmt.Sprintf("/proc/%d/ns/net", pid), &its))
	return err == nil && its.Ino != ours.Ino
}

// close accepts nil.
func (p *process) close() {
	if p != nil {
		unix.Close(p.pidfd)
	}
}

func (p *process) hasEnded() bool {
	n, _ := unix.Poll([]unix.PollFd{{Fd: int32(p.pidfd), Events: unix.POLLIN}}, 0)
	return n > 0
}

// ownNetwork is first called by a thread that has entered no other network.
var ownNetwork = sync.OnceValues(func() (int, error) {
	return unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
})

// socket opens a TCP socket in the process's network. A thread of its own for that would cost as much as the
// rest of the check, so the caller's thread goes there and back.
func (p *process) socket(family int) (int, error) {
	runtime.LockOSThread()
	own, err := ownNetwork()
	if err == nil {
		err = unix.Setns(p.pidfd, unix.CLONE_NEWNET)
	}
	if err != nil {
		runtime.UnlockOSThread()
		return -1, fmt.Errorf("enter the unit's network: %w", err)
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if stuck := unix.Setns(own, unix.CLONE_NEWNET); stuck != nil { // the thread stays locked, so nobody else gets it
		unix.Close(fd)
		return -1, errors.Join(err, fmt.Errorf("leave the unit's network: %w", stuck))
	}
	runtime.UnlockOSThread()
	return fd, err
}
