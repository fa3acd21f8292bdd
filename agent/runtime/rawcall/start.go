package rawcall

import (
	"os"
	"runtime"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Clone is struct clone_args of clone3(2), as far as it is of use here.
type Clone struct {
	Flags      uint64 // CLONE_ flags; signal handlers are never inherited
	PIDFD      uint64 // address of an int32, with CLONE_PIDFD
	_, _       uint64 // where to put the child's thread id
	ExitSignal uint64
	_, _, _    uint64 // stack, its size, tls
	_, _       uint64 // thread ids to give; since Linux 5.5
	Cgroup     uint64 // since Linux 5.7; zero means none
}

const errnoMax = 134

// memoryFile is how the name of a program in memory begins.
const memoryFile = "/memfd:"

// Sealed returns the file that this program is a copy of, if [Seal] has made one.
func Sealed() (file string, sealed bool) {
	self, err := os.Executable()
	if err != nil {
		return "", false
	}
	return strings.CutPrefix(self, memoryFile)
}

// Executable is [os.Executable], for a program that [Seal] runs a copy of, too.
func Executable() (string, error) {
	if file, sealed := Sealed(); sealed {
		return file, nil
	}
	return os.Executable()
}

// OwnFile returns a name of this program's file, whatever has become of that since.
func OwnFile() string {
	if file, sealed := Sealed(); sealed {
		return file
	}
	return "/proc/self/exe"
}

// Names of the program of [InitFile], which gets its name as its first argument: systemd takes some
// signals for a clean end, and an init that systemd asks to end its program reports such an end.
const (
	Init     = "init"
	UnitInit = "unit-init"
)

// Start clones the child and returns its id. The calling goroutine should be locked
// to its thread and stay so: a parent-death signal follows the thread that cloned.
func (b *Builder) Start(clone Clone) (pid int, err error) {
	// A shell makes background jobs ignore INT, and nohup makes its command ignore
	// HUP: that is meant for us, and clone does not reset it.
	b.standardSignals(func(handler uint64) bool { return handler == ignored })
	clone.Flags = clone.Flags&^unshared | unix.CLONE_CLEAR_SIGHAND
	b.t.cloneNr, b.t.clone = unix.SYS_CLONE3, [2]uint64{Pin(b, &clone), uint64(unsafe.Sizeof(clone))}
	pid, err = b.spawn()
	if err == unix.ENOSYS && clone.Cgroup == 0 {
		// Filters hide it more often than kernels lack it, because its flags are out of
		// their sight.
		b.asClone(&clone)
		pid, err = b.spawn()
	}
	runtime.KeepAlive(b)
	return pid, err
}

// Wait waits for a child of ours to end.
func Wait(pid int) syscall.WaitStatus {
	var status syscall.WaitStatus
	for {
		if _, err := syscall.Wait4(pid, &status, 0, nil); err != syscall.EINTR {
			return status
		}
	}
}

func (b *Builder) spawn() (int, error) {
	b.finish()
	syscall.ForkLock.Lock()
	pid, errno := spawnTable(b.t)
	syscall.ForkLock.Unlock()
	if errno != 0 {
		return 0, syscall.Errno(errno)
	}
	return int(pid), nil
}

// finish lays the collected calls out for the assembly loop.
func (b *Builder) finish() {
	list := make([]text, errnoMax)
	for i := range list {
		list[i] = textOf(b.causeOf(i))
	}
	b.t.allMask = ^uint64(0)
	b.t.ops = unsafe.Pointer(unsafe.SliceData(b.ops))
	b.t.count = uint64(len(b.ops))
	b.t.errors = unsafe.Pointer(unsafe.SliceData(list))
	b.t.iov[0], b.t.iov[2], b.t.iov[4] = textOf(b.prefix), textOf(": "), textOf("\n")
}

// causeOf is what a table prints of an errno.
func (b *Builder) causeOf(errno int) string {
	if errno == 0 {
		return "nothing came"
	}
	cause := syscall.Errno(errno).Error()
	if errno == int(unix.ENOSYS) {
		cause += b.TooOld
	}
	return cause
}

// asClone makes the child with clone(2), which can't take the signal handlers
// away: the child does so itself, before anything else. No signal may reach it while it
// has Go's handlers, and it takes signals again before execve would do that.
func (b *Builder) asClone(clone *Clone) {
	b.t.cloneNr = unix.SYS_CLONE
	b.t.clone = cloneArgs(clone.Flags&^unix.CLONE_CLEAR_SIGHAND | clone.ExitSignal)
	b.t.cloneArg2 = clone.PIDFD
	b.standardSignals(func(handler uint64) bool { return handler > ignored })
}

// standardSignals makes the child begin with the default action for each signal
// whose action here is picked by the function which.
func (b *Builder) standardSignals(which func(handler uint64) bool) {
	rest := b.ops
	b.ops = nil
	for sig := unix.Signal(1); sig <= signalMax; sig++ {
		if old, err := disposition(sig); err == nil && which(old) {
			b.Call("take up signals", unix.SYS_RT_SIGACTION, int(sig), Pin(b, &standardAction{}), 0, 8)
		}
	}
	if b.ops == nil {
		b.ops = rest
		return
	}
	b.ops = append(b.ops, rest...)
}
