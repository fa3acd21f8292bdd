package pool

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// attach gives a file a loop device, which ends when it is neither open nor mounted.
func attach(image string) (*os.File, error) {
	f, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	// The device inherits the lock. Two devices over one file would destroy the file system.
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, fmt.Errorf("%s is still in use by another mount: %w", image, err)
	}
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("%w; load the module loop, or mount a btrfs disk at the pool's directory", err)
	}
	defer control.Close()
	for range 10 { // another program may take the free device first
		var loop *os.File
		if loop, err = openFree(control); err != nil {
			return nil, err
		}
		// Direct I/O keeps the data out of the page cache a second time.
		config := unix.LoopConfig{Fd: uint32(f.Fd()), Size: 4096, Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO}}
		if err = unix.IoctlLoopConfigure(int(loop.Fd()), &config); err == nil {
			return loop, nil
		}
		if loop.Close(); !errors.Is(err, unix.EBUSY) {
			break
		}
	}
	return nil, fmt.Errorf("attach %s to a loop device: %w", image, err)
}

// openFree opens a free loop device. Without devtmpfs, as in a container, it has no node yet.
func openFree(control *os.File) (*os.File, error) {
	number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return nil, fmt.Errorf("find a free loop device: %w", err)
	}
	const loopMajor = 7
	path := fmt.Sprint("/dev/loop", number)
	if err := unix.Mknod(path, unix.S_IFBLK|0o600, int(unix.Mkdev(loopMajor, uint32(number)))); err != nil && !errors.Is(err, unix.EEXIST) {
		return nil, fmt.Errorf("make %s: %w", path, err)
	}
	return os.OpenFile(path, os.O_RDWR, 0)
}

// backs says whether a device is the loop device of a file.
func backs(image, device string) bool {
	var file unix.Stat_t
	if !strings.HasPrefix(device, "/dev/loop") || unix.Stat(image, &file) != nil {
		return false
	}
	loop, err := os.Open(device)
	if err != nil {
		return false
	}
	defer loop.Close()
	info, err := unix.IoctlLoopGetStatus64(int(loop.Fd()))
	return err == nil && info.Inode == file.Ino
}

// resize tells a loop device that its file has another size.
func resize(device string) error {
	loop, err := os.OpenFile(device, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer loop.Close()
	return os.NewSyscallError("resize "+device, unix.IoctlSetInt(int(loop.Fd()), unix.LOOP_SET_CAPACITY, 0))
}
