package restic

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"runtime"

	"golang.org/x/sys/unix"
)

// startWithUniqueHostname starts restic under a host name that no other machine has. restic takes a
// lock for stale if it has its own host name and no process here. It would therefore prune the data
// that a machine with the same name is uploading: https://github.com/restic/restic/issues/4922.
func startWithUniqueHostname(cmd *exec.Cmd) error {
	name, _ := os.Hostname()
	id, _ := os.ReadFile("/etc/machine-id") // clusterd does not run without one
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // never undone, so no other goroutine runs in the new namespace
		// Only root may do this. Other users only read, and take no lock.
		if unix.Unshare(unix.CLONE_NEWUTS) == nil {
			_ = unix.Sethostname(fmt.Appendf(nil, "%.50s-%.4x", name, sha256.Sum256(id)))
		}
		started <- cmd.Start()
	}()
	return <-started
}
