package pool

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/filetree"
)

// scrubArgs is struct btrfs_ioctl_scrub_args.
type scrubArgs struct {
	device, _, end uint64
	_              [1 + 11]uint64
	uncorrectable  uint64
	_              [112]uint64
}

// deviceRange is struct btrfs_ioctl_fs_info_args.
type deviceRange struct {
	last uint64
	_    [127]uint64
}

// Scrub reads each block of a pool once, at idle I/O priority, and says whether all checksums are
// right, or could be made so from a mirror. [Verify] finds the files with the others.
func Scrub(ctx context.Context, dir string) (intact bool, err error) {
	top, err := os.Open(dir)
	if err != nil {
		return false, err
	}
	defer top.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so the thread ends with its priority and signal mask
		const thread, idleClass = 1, 3 << 13
		_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, thread, 0, idleClass) // the scrub is valid at any priority
		if err = blockSignals(); err == nil {
			intact, err = scrubDevices(ctx, top)
		}
	}()
	for {
		select {
		case <-done:
			return intact, err
		case <-ctx.Done():
			const cancelScrub = unix.BLKFLSBUF&0xe0000000 | 0x94<<8 | 28 // the first bits differ between processors
			_ = unix.IoctlSetInt(int(top.Fd()), cancelScrub, 0)          // it fails until the scrub has begun
			time.Sleep(10 * time.Millisecond)
		}
	}
}

// blockSignals leaves signals to the other threads: newer kernels end a scrub at any signal.
func blockSignals() error {
	var all unix.Sigset_t
	for i := range all.Val {
		all.Val[i] = ^all.Val[i]
	}
	return os.NewSyscallError("block signals", unix.PthreadSigmask(unix.SIG_BLOCK, &all, nil))
}

func scrubDevices(ctx context.Context, top *os.File) (intact bool, err error) {
	var devices deviceRange
	if err := ioctl(top, "list the disks of", reads, 31, &devices); err != nil {
		return false, err
	}
	intact = true
	for device := uint64(1); device <= devices.last && ctx.Err() == nil; device++ {
		args := scrubArgs{device: device, end: math.MaxUint64}
		err := ioctl(top, "scrub", reads|writes, 27, &args)
		if err != nil && !errors.Is(err, unix.ENODEV) { // a removed disk leaves a gap in the numbers
			return false, err
		}
		intact = intact && args.uncorrectable == 0
	}
	return intact, ctx.Err()
}

// Verify reads the files of a subvolume from the disk, past the page cache, and returns the first
// that is damaged; empty: none is.
func Verify(ctx context.Context, path string) (damaged string, err error) {
	buffer, err := unix.Mmap(-1, 0, 4<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON) // aligned, for O_DIRECT
	if err != nil {
		return "", os.NewSyscallError("mmap", err)
	}
	defer unix.Munmap(buffer)
	last := "."
	err = filetree.WalkLive(ctx, path, func(e filetree.Entry) error {
		if last = e.Name; e.Kind() != unix.S_IFREG {
			return nil
		}
		return readFromDisk(ctx, e.Path, buffer)
	})
	if errors.Is(err, unix.EIO) || errors.Is(err, unix.EUCLEAN) {
		return last, nil
	}
	return "", err
}

func readFromDisk(ctx context.Context, path string, buffer []byte) error {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECT|unix.O_NOATIME|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	for at := int64(0); ctx.Err() == nil; at += int64(len(buffer)) {
		if at, err = f.Seek(at, unix.SEEK_DATA); err == nil {
			_, err = f.ReadAt(buffer, at)
		}
		if errors.Is(err, unix.ENXIO) || errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return ctx.Err()
}
