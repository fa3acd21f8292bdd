package main

import (
	"fmt"
	"os"
	"os/exec"
	goruntime "runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// ownMachine runs the tests in a network namespace of their own. Containers change their machine's
// network, and this machine's must stay as it is.
func ownMachine() error {
	const mark = "NSRUN_TEST_NETWORK"
	if os.Geteuid() != 0 || os.Getenv(mark) != "" {
		return nil
	}
	goruntime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return syscall.Exec("/proc/self/exe", os.Args, append(os.Environ(), mark+"=own"))
}
