package pool

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/registry/volume/space"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

const (
	// stepBytes is the usual change of the file's size, and minBytes the least room that is of use.
	stepBytes = space.StepBytes
	minBytes  = 256 << 20
	// promiseLasts is how long reserved room may stay unused before it is given back.
	promiseLasts = 10 * time.Minute
)

// ErrFull says that a pool lacks space, and is otherwise in order.
var ErrFull = errors.New("is full")

// freeSpace is in bytes.
type freeSpace struct {
	size, free int64 // of the pool's file system
	// Only for a pool in a file:
	file, holes int64
	spare       int64 // by how much the file may grow; negative: its disk lacks so much of the reserve
	demand      space.Demand
}

func statDisk(dir string) (sizeBytes, freeBytes int64, err error) {
	var st unix.Statfs_t
	err = unix.Statfs(dir, &st)
	return int64(st.Blocks) * int64(st.Bsize), int64(st.Bavail) * int64(st.Bsize), os.NewSyscallError("statfs", err)
}

func (p *Pool) spareBytes() (int64, error) {
	size, free, err := statDisk(filepath.Dir(p.Dir))
	return free - diskspace.ReserveBytes(size), err
}

func (p *Pool) readSpace() (r freeSpace, err error) {
	if r.size, r.free, err = statDisk(p.Dir); p.sharesDisk {
		r.free -= diskspace.ReserveBytes(r.size)
	}
	if err != nil || p.device == "" {
		return r, err
	}
	var st unix.Stat_t
	if err := unix.Stat(p.image(), &st); err != nil {
		return r, &os.PathError{Op: "stat", Path: p.image(), Err: err}
	}
	r.file, r.holes = st.Size, max(st.Size-st.Blocks*512, 0)
	if r.spare, err = p.spareBytes(); r.holes > max(r.spare, 0) { // writes to them would take the reserve
		r.free, r.spare = min(r.free, r.spare), 0
	} else {
		r.spare -= r.holes
	}
	return r, err
}

// FreeSpace returns how many more bytes the pool can take while the machine's disk keeps its reserve.
// It is negative if the pool would have to lose data for that.
func (p *Pool) FreeSpace() (int64, error) {
	r, err := p.readSpace()
	return r.free + r.spare, err
}

// Reserve grows the pool until it has space for so many bytes, and some more. If it would be nearly
// full with them, the error is [ErrFull], and nothing is allocated.
func (p *Pool) Reserve(bytes int64) error {
	p.takeFor(bytes)
	p.mu.Lock()
	defer p.mu.Unlock()
	r, err := p.readSpaceAndDemand()
	if p.endShrink != nil && (bytes > 0 || r.growth(0) > 0) {
		p.endShrink()
		r, err = p.readSpaceAndDemand()
	}
	if err != nil {
		return err
	}
	if err = p.finishGrowth(&r); err != nil {
		return err
	}
	if left := r.free + max(r.spare, 0); left < bytes+minBytes {
		// The text goes into the registry, so it has no figure that changes.
		return fmt.Errorf("the pool %s %w; delete data or snapshots, or free some space on its disk", p.Dir, ErrFull)
	}
	if bytes > 0 {
		p.promisedBytes = max(bytes, p.promised())
		p.promisedAt = time.Now()
	}
	trimmed := r.holes > 0 && r.spare > 0 && p.endShrink == nil
	if more := r.growth(bytes); more > 0 || trimmed {
		return p.allocate(r, more)
	}
	return nil
}

// growth is by how much the file is to grow for a reservation.
func (r freeSpace) growth(bytes int64) int64 {
	target := r.targetFreeBytes(bytes)
	more := min(bytes+target+stepBytes-r.free, r.spare) &^ (1<<20 - 1)
	urgent := r.free < bytes+minBytes
	if r.free >= bytes+target || more < minBytes && !urgent {
		return 0
	}
	return max(more, 0)
}

// excess is by how much the file is to shrink next. It never leads to growth.
func (r freeSpace) excess() int64 {
	var less int64
	// a reservation that no longer fits keeps its room
	target := max(r.targetFreeBytes(0), r.demand.LargestReservation(math.MaxInt64))
	if r.free-target >= 2*stepBytes && !r.demand.Unknown {
		less = r.free - target - stepBytes
	} else if r.spare < 0 {
		less = min(r.free-stepBytes, minBytes/2-r.spare)
	}
	if less < minBytes/4 {
		return 0
	}
	return min(less, 8*stepBytes) &^ (1<<20 - 1)
}

// allocate grows the file, and fills the holes that fstrim punches in spite of nodiscard. A loop
// device could be told to refuse those, but would keep that setting for its next user.
func (p *Pool) allocate(r freeSpace, moreBytes int64) error {
	f, err := os.OpenFile(p.image(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	// XFS wants the whole range to be free, also its parts that are allocated.
	from, end := r.file, r.file+moreBytes
	if r.holes > 0 {
		from = 0
	}
	for ; from < end; from += minBytes {
		if err := unix.Fallocate(int(f.Fd()), 0, from, min(minBytes, end-from)); err != nil {
			return errors.Join(fmt.Errorf("the pool %s %w, and can't grow: %w", p.Dir, ErrFull, err), f.Truncate(r.file))
		}
	}
	if moreBytes == 0 {
		return nil
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return p.fillFile()
}

// finishGrowth completes a growth that a crash has interrupted, and updates r. The file is then larger than
// the file system in it, so that neither the disk nor the pool can use the difference. It checks this once
// for each process, and not while the pool shrinks, which leaves the same difference. p.mu is held.
func (p *Pool) finishGrowth(r *freeSpace) (err error) {
	if p.isFilled || p.endShrink != nil {
		return nil
	}
	p.isFilled = true
	if r.file <= r.size {
		return nil
	}
	if err := p.fillFile(); err != nil {
		return err
	}
	*r, err = p.readSpaceAndDemand()
	return err
}

// fillFile makes the file system as large as its file.
func (p *Pool) fillFile() error {
	if err := resize(p.device); err != nil {
		return err
	}
	return run("btrfs", "filesystem", "resize", "max", p.Dir)
}

// Shrink gives a part of a file's unused room back to its disk, and says whether it has. That may
// move data, and take a while. A reservation that needs the space interrupts it.
func (p *Pool) Shrink(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p.mu.Lock()
	defer p.mu.Unlock()
	r, err := p.readSpaceAndDemand()
	if r.spare >= 0 {
		r.free -= p.promised()
	}
	mayShrink := p.device != "" && p.endShrink == nil
	if err != nil || !mayShrink || r.excess() == 0 {
		return false, err
	}
	ended := make(chan struct{})
	p.endShrink = func() { cancel(); <-ended }
	p.mu.Unlock()
	err = p.shrinkTo(ctx, r.size-r.excess())
	close(ended)
	p.mu.Lock()
	if p.endShrink = nil; ctx.Err() != nil {
		return false, nil
	}
	return err == nil, err
}

// promised returns the largest of the recent reservations. The lock is held.
func (p *Pool) promised() int64 {
	if time.Since(p.promisedAt) >= promiseLasts {
		return 0
	}
	return p.promisedBytes
}

// shrinkTo cuts the file only once the file system's new size is durable.
func (p *Pool) shrinkTo(ctx context.Context, sizeBytes int64) error {
	// Chunks that are mostly empty would leave no place for those that have to move. Whether this
	// has made enough shows next.
	_ = btrfs(ctx, "balance", "start", "-dusage=25,limit=4", p.Dir)
	if err := btrfs(ctx, "filesystem", "resize", fmt.Sprint(sizeBytes), p.Dir); err != nil {
		return err
	}
	if err := atomicfile.SyncFS(p.Dir); err != nil {
		return err
	}
	if err := os.Truncate(p.image(), sizeBytes); err != nil {
		return err
	}
	return resize(p.device)
}

// Reclaim waits until deleted files and subvolumes have freed their room, which takes about a
// minute otherwise.
func (p *Pool) Reclaim(ctx context.Context) error {
	if err := btrfs(ctx, "filesystem", "sync", p.Dir); err != nil { // it wakes the kernel's cleaner
		return err
	}
	return errors.Join(btrfs(ctx, "subvolume", "sync", p.Dir), atomicfile.SyncFS(p.Dir))
}

func btrfs(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "btrfs", args...)
	return finish(cmd, cmd.Run)
}
