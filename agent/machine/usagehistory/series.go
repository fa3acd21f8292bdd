package usagehistory

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

const (
	fineEach   = 10 * time.Second
	fineKept   = time.Hour
	coarseEach = 5 * time.Minute

	fineMax   = int(fineKept / fineEach)
	coarseMax = int((monitorcalls.UsageKept-fineKept)/coarseEach) + 2 // the first and the last are partial
)

// point is a sample in 28 bytes.
type point struct {
	begin, end         uint32  // seconds since the Recorder was made
	ran                float32 // seconds between them that were measured
	cpus, cpusPeak     float32
	memory, memoryPeak float32 // bytes; whole pages are exact up to 64 GiB
}

func seconds(d time.Duration) uint32 { return uint32(max(d, 0) / time.Second) }

// merge returns one point for p and a later one.
func (p point) merge(next point) point {
	share := next.ran / (p.ran + next.ran)
	return point{
		begin: p.begin, end: next.end, ran: p.ran + next.ran,
		cpus: p.cpus + share*(next.cpus-p.cpus), cpusPeak: max(p.cpusPeak, next.cpusPeak),
		memory: p.memory + share*(next.memory-p.memory), memoryPeak: max(p.memoryPeak, next.memoryPeak),
	}
}

// series is the past of one unit. All coarse points are older than the fine ones.
type series struct {
	coarse, fine []point
	end          uint32 // of the newest point
}

func (s *series) add(p point) {
	if len(s.fine) == fineMax {
		s.coarsen()
	}
	s.fine, s.end = push(s.fine, p, fineMax), p.end
}

// coarsen moves the oldest fine point to the coarse ones.
func (s *series) coarsen() {
	p, last := s.fine[0], len(s.coarse)-1
	s.fine = slices.Delete(s.fine, 0, 1)
	if last >= 0 && s.coarse[last].end/seconds(coarseEach) == p.end/seconds(coarseEach) {
		s.coarse[last] = s.coarse[last].merge(p)
	} else {
		s.coarse = push(s.coarse, p, coarseMax)
	}
}

// push appends p, and drops the oldest of more than most points. Unlike append, it never
// allocates room for more.
func push(points []point, p point, most int) []point {
	switch n := len(points); n {
	case most:
		points = slices.Delete(points, 0, 1)
	case cap(points):
		points = append(make([]point, 0, min(2*n+4, most)), points...)
	}
	return append(points, p)
}

// thin merges neighbours until there are at most most points. It overwrites points.
func thin(points []point, most int) []point {
	thinned := points[:0]
	for group := range slices.Chunk(points, max(1, (len(points)-1)/most+1)) {
		p := group[0]
		for _, next := range group[1:] {
			p = p.merge(next)
		}
		thinned = append(thinned, p)
	}
	return thinned
}
