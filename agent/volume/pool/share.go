package pool

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path/filepath"

	"github.com/clusterd/clusterd/agent/linux/lent"
	"github.com/clusterd/clusterd/registry/volume/space"
)

// Keep sets the free room for which [Pool.Reserve] grows a file, and which [Pool.Shrink] leaves.
func (p *Pool) Keep(d space.Demand) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.demand = d
	if p.device != "" && !d.Unknown {
		// Only a full or broken pool fails here. Both are reported, and the next call tries again.
		_ = lent.MarkReserved(p.Dir, d.Largest(math.MaxInt64))
	}
}

// Free returns the free room that programs see.
func (p *Pool) Free() (int64, error) {
	_, free, err := statDisk(p.Dir)
	return free, err
}

// readDemand is readSpace with the demand. The lock is held.
func (p *Pool) readDemand() (freeSpace, error) {
	r, err := p.readSpace()
	r.demand = p.demand
	return r, err
}

// keeps is the space that must still be free once so many more bytes are written.
func (r freeSpace) keeps(bytes int64) int64 {
	return r.demand.Keeps(r.size-r.free+bytes, r.free+r.spare-bytes)
}

// finishGrowth recovers, once, the space that the file got just before a crash. Neither the disk nor
// the file system has that room. The lock is held.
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
	*r, err = p.readDemand()
	return err
}

// Foresee returns the space of the pool that [Open] would give, and that of the plain volumes in
// plainDir. It changes nothing.
func Foresee(dir, disk, plainDir string, isDiskShared bool) (o space.DiskForecast, err error) {
	p := &Pool{Dir: dir}
	_, o.PlainBytes, err = statDisk(plainDir)
	if err != nil {
		return o, err
	}
	place := dir
	if !isBtrfs(dir) {
		place = cmp.Or(disk, filepath.Dir(dir))
	}
	if isBtrfs(place) {
		var size int64
		size, o.TotalBytes, err = statDisk(place)
		o.UsedBytes = size - o.TotalBytes
	} else if disk != "" || exists(p.image()) {
		return o, fmt.Errorf("the pool %s is not mounted", dir)
	}
	o.InFile = exists(p.image()) || !isBtrfs(place)
	if !o.InFile {
		return o, err
	}
	spare, spareErr := p.spareBytes()
	o.TotalBytes = max(o.TotalBytes+spare, 0)
	o.Share = !isDiskShared
	return o, errors.Join(err, spareErr)
}
