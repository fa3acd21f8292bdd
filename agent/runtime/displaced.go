package runtime

import (
	"os"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/rawcall"
)

// Displaced reports whether this process is the first of a container and runs a
// program that is not a file of the container.
//
// Until its execve a container's first process is the machine's nsrun. If an image's
// program is a link to /proc/self/exe, or a script with that as its interpreter, nsrun
// runs once more, now inside. There root, if it is root outside too, could write to the
// program that the machine runs (CVE-2019-5736). So nsrun checks this before anything
// else, and exits; no other process is in the container yet that could get hold of it.
// Checking the program before it is run would cost each start a system call and a
// descriptor, and would not see a script's interpreter.
//
// A process that was run from a sealed copy (see [Seal]) to join a container is
// not a danger, but it should not run there either.
func Displaced() bool {
	if file, sealed := rawcall.Sealed(); sealed {
		return unix.Access(file, unix.F_OK) != nil
	}
	if os.Getpid() != 1 {
		return false
	}
	const exe = "/proc/self/exe"
	path, err := os.Readlink(exe)
	if err != nil {
		return false // without /proc nobody can reach it either
	}
	var own, there unix.Stat_t
	if unix.Stat(exe, &own) != nil {
		return false
	}
	return unix.Lstat(path, &there) != nil || own.Dev != there.Dev || own.Ino != there.Ino
}
