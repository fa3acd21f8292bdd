package pool

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/atomicfile"
)

const (
	// headroomBytes are kept free in a file's pool: writers must not outrun its growth, and
	// btrfs allocates space in large chunks.
	headroomBytes = 1 << 30
	// stepBytes is the least by which the file grows, and minBytes the least that is of use.
	stepBytes = 512 << 20
	minBytes  = 256 << 20
	// diskReserveBytes stay free on the disk below the file, for the registry and for logs.
	diskReserveBytes = 512 << 20
)

// Available says whether this machine has the programs of btrfs. Whether the kernel has it too
// shows at the first mount, which may load a module.
func Available() bool {
	for _, program := range []string{"btrfs", "mkfs.btrfs"} {
		if _, err := exec.LookPath(program); err != nil {
			return false
		}
	}
	return true
}

// Pool is a mounted pool.
type Pool struct {
	Dir  string
	disk string     // Pool= when it was opened
	mu   sync.Mutex // held while it grows
}

func (p *Pool) image() string { return p.Dir + ".img" }

// Open mounts the pool at dir, and makes it if there is none. disk is a block device or a directory
// on btrfs; empty: the pool is in dir itself, or in a file beside it.
func Open(dir, disk string) (*Pool, error) {
	p := &Pool{Dir: dir, disk: disk}
	if err := p.open(); err != nil {
		return nil, fmt.Errorf("open the pool %s: %w", dir, err)
	}
	return p, nil
}

func (p *Pool) open() error {
	if err := os.MkdirAll(p.Dir, 0o700); err != nil {
		return err
	}
	if err := p.CheckOn(p.disk); err != nil {
		return err
	}
	if p.disk != "" {
		return p.mountDisk()
	}
	if isBtrfs(p.Dir) {
		return nil
	}
	if _, err := os.Stat(p.image()); errors.Is(err, fs.ErrNotExist) {
		if err := p.format(); err != nil {
			return err
		}
	}
	loop, err := attach(p.image())
	if err != nil {
		return err
	}
	defer loop.Close() // from then on the mount alone holds the device
	// A discard would punch holes into the file, which a full disk could not fill again.
	if err := unix.Mount(loop.Name(), p.Dir, "btrfs", unix.MS_NOATIME, "nodiscard"); err != nil {
		return fmt.Errorf("mount %s: %w", p.image(), err)
	}
	return os.Chmod(p.Dir, 0o700)
}

// format makes the file under another name, so that a crash leaves no half of a pool.
func (p *Pool) format() error {
	f, err := os.OpenFile(p.image()+".new", os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	defer os.Remove(f.Name()) // the next attempt reuses what stays
	if err := extend(f, 0, headroomBytes+stepBytes); err != nil {
		return err
	}
	if err := run("mkfs.btrfs", "--quiet", "--nodiscard", "--metadata", "single", f.Name()); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return atomicfile.Rename(f.Name(), p.image())
}

// extend allocates up to so many more bytes for a file, as far as its disk can spare them.
func extend(f *os.File, sizeBytes, moreBytes int64) error {
	spare, err := freeBytes(filepath.Dir(f.Name()))
	if err != nil {
		return err
	}
	if moreBytes = min(moreBytes, spare-diskReserveBytes) &^ (1<<20 - 1); moreBytes < minBytes {
		return fmt.Errorf("the disk of %s has less than %d MiB free; make room there", filepath.Dir(f.Name()), (diskReserveBytes+minBytes)>>20)
	}
	return os.NewSyscallError("fallocate", unix.Fallocate(int(f.Fd()), 0, sizeBytes, moreBytes))
}

func freeBytes(dir string) (int64, error) {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	return int64(st.Bavail) * int64(st.Bsize), os.NewSyscallError("statfs", err)
}

// Reserve grows the pool until it has room for so many bytes, and some more. It fails only if the
// pool is nearly full with them.
func (p *Pool) Reserve(bytes int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	free, err := freeBytes(p.Dir)
	if err != nil || free >= bytes+headroomBytes {
		return err
	}
	grown := p.grow(bytes + headroomBytes - free + stepBytes)
	if free, err = freeBytes(p.Dir); err != nil || free >= bytes+minBytes {
		return err
	}
	if grown != nil {
		return fmt.Errorf("the pool %s is full, and can't grow: %w", p.Dir, grown)
	}
	return fmt.Errorf("the pool %s is full; make room on its disk", p.Dir)
}

// grow does nothing for a pool that is not in a file.
func (p *Pool) grow(moreBytes int64) error {
	device, err := loopOf(p.Dir)
	if err != nil || device == "" {
		return err
	}
	f, err := os.OpenFile(p.image(), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the device is somebody else's
	} else if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err == nil {
		err = extend(f, info.Size(), moreBytes)
	}
	if err == nil {
		err = errors.Join(f.Sync(), resize(device))
	}
	if err != nil {
		return err
	}
	return run("btrfs", "filesystem", "resize", "max", p.Dir)
}
