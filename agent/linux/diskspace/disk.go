package diskspace

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/lent"
	"github.com/clusterd/clusterd/registry/volume/space"
)

// Amount is room on a disk.
type Amount struct {
	Bytes  int64 `json:"bytes,omitempty"`
	Inodes int64 `json:"inodes,omitempty"`
}

// Plus returns the sum.
func (a Amount) Plus(b Amount) Amount { return Amount{a.Bytes + b.Bytes, a.Inodes + b.Inodes} }

// Minus returns the difference, which may be negative.
func (a Amount) Minus(b Amount) Amount { return Amount{a.Bytes - b.Bytes, a.Inodes - b.Inodes} }

// Max returns the larger bytes and the larger inodes.
func (a Amount) Max(b Amount) Amount { return Amount{max(a.Bytes, b.Bytes), max(a.Inodes, b.Inodes)} }

// Covers reports whether a is at least b, in bytes and in inodes.
func (a Amount) Covers(b Amount) bool { return a.Bytes >= b.Bytes && a.Inodes >= b.Inodes }

// unlimited is the free amount of a file system that does not count it.
const unlimited = math.MaxInt64 / 4

const (
	poolDir    = "/var/lib/nsrun/pool"
	btrfsMagic = 0x9123683e
)

// Disk is a file system at one moment.
type Disk struct {
	Size, Free Amount // a size of 0 is not known, and what is free is then unlimited
	LentBytes  int64  // the pool's spare room, which it returns as the disk fills

	id      unix.Fsid
	isBtrfs bool
}

// Measure looks at the file system that holds dir, or would hold it.
func Measure(dir string) (Disk, error) {
	d, err := measure(dir)
	for errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		d, err = measure(dir)
	}
	d.LentBytes = lent.Bytes(dir)
	return d, err
}

func measure(dir string) (Disk, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return Disk{}, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	d := Disk{Free: Amount{unlimited, unlimited}, id: st.Fsid, isBtrfs: uint32(st.Type) == btrfsMagic}
	if st.Blocks > 0 {
		d.Size.Bytes = int64(st.Blocks-st.Bfree+st.Bavail) * int64(st.Bsize) // as df counts, without root's blocks
		d.Free.Bytes = int64(st.Bavail) * int64(st.Bsize)
	}
	if st.Files > 0 && st.Files < unlimited {
		d.Size.Inodes = int64(st.Files)
		d.Free.Inodes = int64(st.Ffree)
	}
	return d, nil
}

// Available is the free room with the pool's spare room.
func (d Disk) Available() Amount { return d.Free.Plus(Amount{Bytes: d.LentBytes}) }

// Is reports whether two measurements are of one file system. Each subvolume of btrfs has an ID of its own.
func (d Disk) Is(other Disk) bool {
	const slackBytes = 1 << 20
	isOneBtrfs := d.isBtrfs && other.isBtrfs && max(d.Size.Bytes-other.Size.Bytes, other.Size.Bytes-d.Size.Bytes) <
		max(d.Size.Bytes/100, slackBytes)
	return d.id == other.id || isOneBtrfs
}

// ReserveBytes stay free on a machine's own disk of this size, for the registry, images and logs.
func ReserveBytes(sizeBytes int64) int64 { return min(max(sizeBytes/20, 512<<20), 2<<30) }

// Reserve is the space that a writer leaves free if anything can give way.
func (d Disk) Reserve() Amount {
	const inodesMax = 100_000
	bytes := min(ReserveBytes(d.Size.Bytes), d.Size.Bytes/4)
	return Amount{max(bytes, d.forPool()), min(d.Size.Inodes/20, inodesMax)}
}

// Last is the space below which the writes of running units are about to fail. It is less than what
// a push must leave, so that no push leads to it.
func (d Disk) Last() Amount {
	const bytesMax = 128 << 20
	const inodesMax = 10_000
	return Amount{min(d.Size.Bytes/8, bytesMax), min(d.Size.Inodes/200, inodesMax)}
}

// forPool returns the free bytes below which the machine's pool would delete snapshots. It is 0 if
// the pool is not on this disk, or if the disk is so small that its pool is always short of space.
func (d Disk) forPool() int64 {
	reserve := ReserveBytes(d.Size.Bytes)
	pool, err := measure(poolDir)
	if err != nil || d.Size.Bytes < 4*reserve {
		return 0
	}
	if pool.isBtrfs && d.Is(pool) {
		return reserve + space.LowBytes
	}
	if file, err := measure(poolDir + ".img"); err != nil || !d.Is(file) {
		return 0
	}
	return reserve + max(space.LowBytes-pool.Free.Bytes, 0)
}
