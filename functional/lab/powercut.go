package lab

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// shutdownRequest is the ioctl that stops all writes of an ext4 or XFS file system:
// _IOR('X', 125, __u32). The bits of the direction differ between processors.
const shutdownRequest = unix.FS_IOC_GETFLAGS&0xe0000000 | 4<<16 | 'X'<<8 | 125

// shutdownMode says what a file system still writes when it is stopped.
type shutdownMode int

const (
	writeJournal shutdownMode = 1
	writeNothing shutdownMode = 2
)

// Kill cuts a machine's power: from one moment to the next it is silent. If it has a disk of
// its own, that loses all writes that were only cached.
func (l *Lab) Kill(machine string) error { return l.kill(machine, writeNothing) }

// KillAfterCommit is Kill just after the file system has committed its journal: new names
// survive, and their cached content does not.
func (l *Lab) KillAfterCommit(machine string) error { return l.kill(machine, writeJournal) }

func (l *Lab) kill(machine string, mode shutdownMode) error {
	return l.withMachine(machine, func(r record) error {
		if !r.running() {
			return fmt.Errorf("kill machine %s: %w: it is off", machine, ErrState)
		}
		if err := l.cutPower(r, mode); err != nil {
			return fmt.Errorf("kill machine %s: %w", machine, err)
		}
		return nil
	})
}

func (l *Lab) cutPower(r record, mode shutdownMode) error {
	if err := l.onLink(r.Name, netlink.LinkSetDown); err != nil {
		return err
	}
	if r.DiskBytes == 0 {
		return l.turnOff(r)
	}
	// The disk stops first, since the end of the machine unmounts its pool, which writes the
	// cache out. Frozen programs can't notice that.
	if err := l.freeze(&r, true); err != nil {
		return err
	}
	device, stopErr := stopDisk(l.Dir(r.Name), l.disk(r.Name), mode)
	if err := errors.Join(stopErr, l.turnOff(r)); err != nil {
		return err
	}
	if err := releaseDisk(l.Dir(r.Name), l.disk(r.Name), device); err != nil {
		return err
	}
	return l.mountDisk(r)
}

func (l *Lab) turnOff(r record) error {
	if err := l.thawDisks(r.Name); err != nil {
		return err
	}
	if err := l.killAndWait(r); err != nil {
		return err
	}
	return l.sweep(r)
}

// stopDisk stops the file system of dir, and returns its device. It refuses any file system
// but the one in the file disk: the call would take the host's down just as well.
func stopDisk(dir, disk string, mode shutdownMode) (device uint64, err error) {
	f, err := os.Open(dir)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return 0, err
	}
	if !isLoopOf(st.Dev, disk) {
		return 0, fmt.Errorf("drop cached writes: %w: %s is not on the disk %s", ErrState, dir, disk)
	}
	if err := unix.IoctlSetPointerInt(int(f.Fd()), shutdownRequest, int(mode)); err != nil {
		return 0, fmt.Errorf("drop cached writes of %s: %w", dir, err)
	}
	return st.Dev, nil
}

// isLoopOf says whether device is a loop device that is backed by the file disk.
func isLoopOf(device uint64, disk string) bool {
	name, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/loop/backing_file", unix.Major(device), unix.Minor(device)))
	if err != nil {
		return false
	}
	backing, err := os.Stat(strings.TrimSuffix(string(name), "\n"))
	if err != nil {
		return false
	}
	ours, err := os.Stat(disk)
	return err == nil && os.SameFile(backing, ours)
}

// releaseLimit bounds the wait for the kernel to let go of a stopped file system.
const releaseLimit = 5 * time.Second

// releaseDisk unmounts a stopped file system. An open file or another mount namespace can keep
// it alive, and mount would then use it again. In that case the disk is replaced by a copy.
func releaseDisk(dir, disk string, device uint64) error {
	if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount %s: %w", dir, err)
	}
	for deadline := time.Now().Add(releaseLimit); time.Now().Before(deadline); pause(10 * time.Millisecond) {
		if !isLoopOf(device, disk) {
			return nil
		}
	}
	if err := command("cp", "--sparse=always", disk, disk+".new"); err != nil {
		return err
	}
	return os.Rename(disk+".new", disk)
}
