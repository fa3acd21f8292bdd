package startlimit

import (
	"runtime"
	"unsafe"
)

// limit is struct rlimit64.
type limit struct{ soft, hard uint64 }

var atStart = read()

func read() *limit {
	const openFiles = 7 // RLIMIT_NOFILE
	l := new(limit)
	if _, _, errno := rawSyscall6(prlimit(), 0, openFiles, 0, uintptr(unsafe.Pointer(l)), 0, 0); errno != 0 {
		return new(limit)
	}
	return l
}

// prlimit returns the number of prlimit64(2).
func prlimit() uintptr {
	switch runtime.GOARCH {
	case "386":
		return 340
	case "amd64":
		return 302
	case "arm":
		return 369
	case "ppc64le":
		return 325
	case "s390x":
		return 334
	}
	return 261 // arm64 and all that came after it
}

//go:linkname rawSyscall6 syscall.RawSyscall6
func rawSyscall6(number, a1, a2, a3, a4, a5, a6 uintptr) (r1, r2, errno uintptr)

// Files returns the limit of open files this process was started with; zeros
// when it could not be read.
func Files() (soft, hard uint64) { return atStart.soft, atStart.hard }
