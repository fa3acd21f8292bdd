package pool

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const flushOption = "flushoncommit"

// FlushOnCommit gives the pool's file system that mount option, unless it has it. Otherwise btrfs
// flushes a subvolume some time before it commits the snapshot, and a file that is written and
// renamed in between is empty in the snapshot. The error reads "cause; fix".
//
// It changes the mounted file system, because it may have been mounted without the
// option, and units may be using it.
func (p *Pool) FlushOnCommit() error {
	own, _, _, err := mountOf(p.Dir)
	if err == nil && slices.Contains(strings.Split(own.SuperOptions, ","), flushOption) {
		return nil
	}
	release, _ := os.ReadFile("/proc/sys/kernel/osrelease") // an unknown kernel counts as recent
	if warnsAtEachCommit(string(release)) {
		return errors.New("its kernel is too old for the mount option " + flushOption + "; boot Linux 5.15 or later")
	}
	if err == nil {
		err = p.CheckWritable() // before Linux 6.8, the change would also try to make it writable
	}
	if err == nil {
		err = setOption(own.Point, flushOption)
	}
	if err != nil {
		return fmt.Errorf("set the mount option %s: %w; mount the file system of %s with it", flushOption, err, p.Dir)
	}
	return nil
}

// warnsAtEachCommit says that a kernel would log a stack trace for each snapshot, until Linux commit
// a0f0cf8341e3. That is in 5.15.27, but distributions call all their updates 5.15.0.
func warnsAtEachCommit(release string) bool {
	var major, minor int
	_, err := fmt.Sscanf(release, "%d.%d", &major, &minor)
	return err == nil && slices.Compare([]int{major, minor}, []int{5, 15}) < 0
}

// setOption leaves all other options alone. MS_REMOUNT would clear flags such as nosuid.
func setOption(mountPoint, option string) error {
	fd, err := unix.Fspick(unix.AT_FDCWD, mountPoint, unix.FSPICK_CLOEXEC)
	if err != nil {
		return os.NewSyscallError("fspick", err)
	}
	defer unix.Close(fd)
	if err := unix.FsconfigSetFlag(fd, option); err != nil {
		return os.NewSyscallError("fsconfig", err)
	}
	return os.NewSyscallError("fsconfig", unix.FsconfigReconfigure(fd))
}
