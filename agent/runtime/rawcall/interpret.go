package rawcall

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// spawnInterpreted is spawnTable with interpret for the child, which has a copy of
// our memory.
//
//go:nosplit
//go:norace
func spawnInterpreted(t *table) (pid, errno uintptr) {
	syscall.RawSyscall6(unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK, uintptr(unsafe.Pointer(&t.allMask)), uintptr(unsafe.Pointer(&t.oldMask)), 8, 0, 0)
	pid, _, failed := syscall.RawSyscall6(uintptr(t.cloneNr), uintptr(t.clone[0]), uintptr(t.clone[1]), uintptr(t.cloneArg2), 0, 0, 0)
	if pid == 0 {
		interpret(t)
	}
	syscall.RawSyscall6(unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK, uintptr(unsafe.Pointer(&t.oldMask)), 0, 8, 0, 0)
	return pid, uintptr(failed)
}

// interpret says in Go what childLoop does in assembly: it works through t, and
// the process ends with it. TestInterpreter compares the two.
//
// The process has one of Go's threads only. So this and what it calls never ask
// Go's runtime for anything: no allocation, no growing stack, no race detector.
// CLONE_VM remains the assembly's alone: here, two processes would share a stack.
//
//go:nosplit
//go:norace
//go:nocheckptr
func interpret(t *table) {
	ops := unsafe.Slice((*Op)(t.ops), int(t.count))
	for next := 0; next < len(ops); next++ {
		o := &ops[next]
		result, errno := o.call()
		if o.fails(result, errno) {
			if !o.forgives(errno) {
				o.giveUp(t, errno)
			}
			continue
		}
		if o.store != 0 {
			**(**int32)(unsafe.Pointer(&o.store)) = int32(result)
		}
		if o.Flags&Fork == 0 || result == 0 {
			next += int(o.Skip)
		}
	}
	exit(Failed)
}

// call makes the system call, with the arguments that are in cells as they are now.
//
//go:nosplit
//go:norace
//go:nocheckptr
func (o *Op) call() (result uintptr, errno syscall.Errno) {
	var a [6]uintptr
	for i := range a {
		a[i] = uintptr(o.args[i])
		if o.indirect>>i&1 != 0 {
			a[i] = uintptr(**(**int32)(unsafe.Pointer(&o.args[i]))) // -1 stays -1
		}
	}
	result, _, errno = syscall.RawSyscall6(uintptr(o.nr), a[0], a[1], a[2], a[3], a[4], a[5])
	return result, errno
}

// fails judges what the call returned. A result that is not the wanted one is a
// failure without an errno.
//
//go:nosplit
//go:norace
func (o *Op) fails(result uintptr, errno syscall.Errno) bool {
	return errno != 0 || o.Flags&NonZero != 0 && result == 0 || o.Flags&Zero != 0 && result != 0
}

// forgives says whether the next call is made although this one failed.
//
//go:nosplit
//go:norace
func (o *Op) forgives(errno syscall.Errno) bool {
	return o.Flags&Ignore != 0 || o.Flags&Unknown != 0 && (errno == unix.EINVAL || errno == unix.ENOSYS)
}

// giveUp prints "prefix what: cause" and ends the process.
//
//go:nosplit
//go:norace
//go:nocheckptr
func (o *Op) giveUp(t *table, errno syscall.Errno) {
	if o.Flags&Quiet == 0 {
		line := t.iov
		line[1] = text{*(*unsafe.Pointer)(unsafe.Pointer(&o.msg)), uintptr(o.msgLen)}
		if errno < errnoMax {
			line[3] = (*[errnoMax]text)(t.errors)[errno]
		}
		syscall.RawSyscall6(unix.SYS_WRITEV, 2, uintptr(unsafe.Pointer(&line)), uintptr(len(line)), 0, 0, 0)
	}
	if errno == unix.ENOENT || errno == unix.ENOTDIR {
		exit(o.Missing)
	}
	exit(o.Exit)
}

//go:nosplit
//go:norace
func exit(code uint64) {
	for {
		syscall.RawSyscall6(unix.SYS_EXIT_GROUP, uintptr(code), 0, 0, 0, 0, 0)
	}
}
