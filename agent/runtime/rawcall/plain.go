//go:build purego || !(amd64 || arm64)

package rawcall

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// unshared are flags of clone that a child can't be cloned with: it works in Go, on
// the stack that we go on with.
const unshared = unix.CLONE_VM

func spawnTable(t *table) (pid, errno uintptr) { return spawnInterpreted(t) }

// Carrier returns a builder whose calls a child goes on with by [Builder.Become].
// mask are the signals that [Builder.TakeSignals] leaves blocked.
func Carrier(prefix string, mask uint64) *Builder {
	b := New(prefix)
	b.t.oldMask = mask
	return b
}

// Become makes the child go on with the calls of a [Carrier]. Until its execve it has a
// copy of our memory, and our file: see [Seal]. done must be called once the child has
// been started.
func (b *Builder) Become(c *Builder) (done func(), err error) {
	b.Keep(c)
	b.prefix, b.ops, b.texts = c.prefix, append(b.ops, c.ops...), append(b.texts, c.texts...)
	return func() {}, nil
}

// Seal runs this program once more, from a copy in memory that nobody can change, if it
// isn't that already. It is for a program that is about to put a process of its own into a
// container: a program there that is a link to /proc/self/exe, or a script for it, would
// get hold of our file (CVE-2019-5736).
func Seal() error {
	self, err := os.Executable()
	if _, sealed := Sealed(); err != nil || sealed {
		return err
	}
	const nameMax = 249
	fd, err := unix.MemfdCreate(self[:min(len(self), nameMax)], unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err == nil {
		_, err = unix.Write(fd, ownFile())
	}
	if err == nil {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, unix.F_SEAL_SEAL|unix.F_SEAL_SHRINK|unix.F_SEAL_GROW|unix.F_SEAL_WRITE)
	}
	if err == nil {
		err = syscall.Exec(fmt.Sprintf("/proc/self/fd/%d", fd), os.Args, os.Environ())
	}
	return fmt.Errorf("run a copy of this program in memory: %w", err)
}

var caught = make(chan os.Signal, signalMax)

// SignalPipe makes the number of each signal that [Catch] catches go to a pipe from
// now on, one byte each, and returns its reading end, which never blocks. Until then, a
// caught signal has no effect.
func SignalPipe() (fd int, err error) {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return -1, fmt.Errorf("catch signals: %w", err)
	}
	for len(caught) > 0 {
		<-caught
	}
	go func() {
		for sig := range caught {
			_, _ = unix.Write(pipe[1], []byte{byte(sig.(unix.Signal))})
		}
	}()
	return pipe[0], nil
}

// Catch catches signals. One that is ignored already stays so.
func Catch(signals ...unix.Signal) error {
	for _, sig := range signals {
		if old, err := disposition(sig); err != nil {
			return fmt.Errorf("catch signal %d: %w", sig, err)
		} else if old != ignored {
			signal.Notify(caught, sig)
		}
	}
	return nil
}
