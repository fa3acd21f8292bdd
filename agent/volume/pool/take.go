package pool

import (
	"context"
	"math"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/agent/linux/diskspace"
)

// takePause is the least time between two requests for the space that the pool always keeps.
const takePause = 10 * time.Second

// Take asks for so much more space on the machine's disk, before snapshots are deleted for it. With
// savesData, some would be: then any part of it helps.
func (p *Pool) Take(ctx context.Context, bytes int64, savesData bool) {
	if p.device != "" || p.sharesDisk {
		p.take(ctx, bytes, savesData)
	}
}

func (p *Pool) take(ctx context.Context, bytes int64, savesData bool) {
	dir := filepath.Dir(p.Dir)
	_, free, err := statDisk(dir)
	if err != nil || bytes <= 0 {
		return // the caller's next look reports the error
	}
	need := diskspace.Need{Dir: dir, Wanted: diskspace.Amount{Bytes: free + bytes}, ForPool: true, SavesData: savesData}
	if !savesData {
		need.Least = need.Wanted
	}
	p.disks.Take(ctx, need)
}

// takeFor asks for what a reservation lacks, or else for what DataFree= lacks. The lock is not held,
// since the answer can take a while.
func (p *Pool) takeFor(bytes int64) {
	p.mu.Lock()
	r, err := p.readSpaceAndDemand()
	lack := r.lack(bytes)
	isDue := err == nil && lack > 0 && (bytes > 0 || time.Since(p.takenAt) >= takePause)
	if isDue {
		p.takenAt = time.Now()
	}
	p.mu.Unlock()
	if isDue {
		p.Take(context.Background(), lack, false)
	}
}

// lack is how much more the machine's disk must have free for a reservation.
func (r freeSpace) lack(bytes int64) int64 {
	if r.free+max(r.spare, 0) < bytes+minBytes {
		return bytes + minBytes - r.free - r.spare
	}
	if wanted := bytes + r.demand.LargestReservation(math.MaxInt64); r.free+max(r.spare, 0) < wanted {
		return wanted - r.free - r.spare + minBytes // the file grows by no less
	}
	return 0
}
