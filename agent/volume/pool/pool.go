package pool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/registry/volume/space"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Pool is a mounted pool.
type Pool struct {
	Dir  string
	disk string // Pool= when it was opened

	disks diskspace.Client // gets room on the machine's disk

	device     string // the loop device; empty: the pool is not in a file
	sharesDisk bool   // it is a directory of the machine's own disk

	mu            sync.Mutex // held while it grows
	demand        space.Demand
	isFilled      bool      // see finishGrowth
	promisedBytes int64     // see promised
	promisedAt    time.Time // of the last reservation
	takenAt       time.Time // see takeFor
	endShrink     func()    // interrupts Shrink, and waits for its work; nil: there is none

	quotas sync.Mutex // held while they change
}

func (p *Pool) image() string { return p.Dir + ".img" }

// Open mounts the pool at dir, and makes it if there is none. disk is a block device or a directory
// on btrfs; empty: the pool is in dir itself, or in a file beside it.
func Open(dir, disk string) (*Pool, error) { return OpenTaking(dir, disk, diskspace.Client{}) }

// OpenTaking is Open for a pool that takes the space which it lacks from what the machine merely keeps.
func OpenTaking(dir, disk string, disks diskspace.Client) (*Pool, error) {
	p := &Pool{Dir: dir, disk: disk, disks: disks}
	err := p.open()
	if err == nil {
		err = p.locate()
	}
	if err != nil {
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
	spare, err := p.spareBytes()
	if err == nil && spare < minBytes {
		p.take(context.Background(), 2*minBytes-spare, false) // a pool of minBytes would be full at once
		spare, err = p.spareBytes()
	}
	if err != nil {
		return err
	} else if spare < minBytes {
		return fmt.Errorf("the disk of %s %w; free some space there", filepath.Dir(p.Dir), ErrFull)
	}
	if err := unix.Fallocate(int(f.Fd()), 0, 0, freeSpace{spare: spare}.growth(0)); err != nil {
		return os.NewSyscallError("fallocate", err)
	}
	if err := run("mkfs.btrfs", "--quiet", "--nodiscard", "--metadata", "single", f.Name()); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return atomicfile.Rename(f.Name(), p.image())
}
