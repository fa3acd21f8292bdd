package rawcall

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Standard restores the default action of a signal for this process.
func Standard(sig unix.Signal) error {
	return setAction(sig, unsafe.Pointer(&standardAction{}))
}

// standardAction is the kernel's struct sigaction of a signal's standard action. Everything in
// it is zero, so it doesn't matter that processors have the fields in other places.
type standardAction [4]uint64

func setAction(sig unix.Signal, action unsafe.Pointer) error {
	_, _, errno := syscall.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), uintptr(action), 0, 8, 0, 0)
	if errno != 0 {
		return errno
	}
	return nil
}

const (
	ignored   = 1  // SIG_IGN; zero is SIG_DFL
	signalMax = 64 // the highest signal number
)

// disposition returns what a signal does to this process: ignored, zero, or the
// address of a handler.
func disposition(sig unix.Signal) (uint64, error) {
	var old [4]uintptr // large enough for each layout; the handler is always first
	_, _, errno := syscall.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), 0, uintptr(unsafe.Pointer(&old)), 8, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return uint64(old[0]), nil
}
