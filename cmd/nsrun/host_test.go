package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	goruntime "runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// ownMachine runs the tests in namespaces of their own. Containers change their machine's
// network, and this machine's must stay as it is. An nsrun that is installed here is hidden.
func ownMachine() error {
	const mark = "NSRUN_TEST_NETWORK"
	if os.Geteuid() != 0 || os.Getenv(mark) != "" {
		return nil
	}
	goruntime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNET | unix.CLONE_NEWNS); err != nil {
		return err
	}
	if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	if err := hideInstalled(); err != nil {
		return err
	}
	return syscall.Exec("/proc/self/exe", os.Args, append(os.Environ(), mark+"=own"))
}

// hideInstalled covers the programs that nsrun would find in PATH, and the settings, containers
// and sockets of an installed one. It covers the host's systemd, too: nsrun would give it units,
// and the tests play systemd themselves. It is for a thread with its own mount namespace.
func hideInstalled() error {
	if err := unix.Mount("", "/", "", unix.MS_SLAVE|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("keep mounts from the host: %w", err)
	}
	cover := func(source, path, kind string, flags uintptr, options string) error {
		if err := unix.Mount(source, path, kind, flags, options); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("hide %s: %w", path, err)
		}
		return nil
	}
	var err error
	for _, dir := range append(filepath.SplitList(os.Getenv("PATH")), "/usr/bin", "/bin") {
		programs, _ := filepath.Glob(filepath.Join(dir, "nsrun-*")) // its only error is a bad pattern
		for _, program := range programs {
			err = errors.Join(err, cover(os.DevNull, program, "", unix.MS_BIND, ""))
		}
	}
	for _, dir := range []string{"/etc/nsrun", "/run/nsrun", "/var/lib/nsrun", "/run/clusterd", "/run/systemd"} {
		err = errors.Join(err, cover("tmpfs", dir, "tmpfs", 0, "mode=755"))
	}
	return err
}
