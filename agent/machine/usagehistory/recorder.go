package usagehistory

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// unitsMax is how many units have a past. Each takes up to 18 KiB.
	unitsMax = 2000
	// firstSpan is the length of a unit's first sample, which is short so that it comes soon.
	firstSpan = time.Second
)

// Reading is what the cgroup of a unit says at one moment.
type Reading struct {
	Cgroup uint64        // changes when the cgroup is made anew, which resets CPU
	CPU    time.Duration // since the cgroup was made
	Memory uint64        // bytes
}

// Config is what a Recorder works with. All fields are required.
type Config struct {
	// Read returns the readings of the units that run, and whether the machine has any unit.
	Read func(context.Context) (running map[unit.Name]Reading, hasUnits bool, err error)
	// Added receives a value after the machine has got a unit.
	Added <-chan struct{}
	// Foreign reports whether a name is that of the machine's own unit, which is not recorded.
	Foreign func(unit.Name) bool
	Log     *slog.Logger
}

// Recorder keeps the past of a machine's units. It is safe for concurrent use.
type Recorder struct {
	config Config
	made   time.Time

	mu      sync.Mutex
	last    map[unit.Name]timedReading // of the units that run
	series  map[unit.Name]*series
	refused map[unit.Name]bool // units that run, and found no room
	failure error              // of the last Read
}

type timedReading struct {
	Reading
	at time.Duration // since made
}

// New returns a Recorder without samples.
func New(c Config) *Recorder {
	return &Recorder{config: c, made: time.Now(), last: map[unit.Name]timedReading{}, series: map[unit.Name]*series{}, refused: map[unit.Name]bool{}}
}

// Run takes samples until ctx ends. It reads nothing while the machine has no units.
func (r *Recorder) Run(ctx context.Context) {
	for {
		var expired <-chan time.Time
		if r.expire() > 0 {
			expired = time.After(monitorcalls.UsageKept + fineEach)
		}
		select {
		case <-ctx.Done():
			return
		case <-expired:
		case <-r.config.Added:
			r.sampleWhileUnits(ctx)
		}
	}
}

func (r *Recorder) sampleWhileUnits(ctx context.Context) {
	tick := time.NewTicker(fineEach)
	defer tick.Stop()
	for hasUnits := true; hasUnits; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		var started map[unit.Name]bool
		if started, hasUnits = r.sample(ctx, nil); len(started) > 0 && backoff.Sleep(ctx, firstSpan) {
			r.sample(ctx, started)
		}
		r.expire()
	}
}

// sample records the units in only, or all if that is nil. It returns those that had no reading before.
func (r *Recorder) sample(ctx context.Context, only map[unit.Name]bool) (started map[unit.Name]bool, hasUnits bool) {
	running, hasUnits, err := r.config.Read(ctx)
	now := time.Since(r.made)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil && r.failure == nil && ctx.Err() == nil {
		r.config.Log.Warn("CPU and memory of units are not recorded", "error", err)
	}
	if r.failure = err; err != nil {
		return nil, true
	}
	for name := range r.last {
		if _, runs := running[name]; !runs {
			delete(r.last, name)
			delete(r.refused, name)
		}
	}
	started = map[unit.Name]bool{}
	for name, reading := range running {
		before, known := r.last[name]
		if only != nil && !only[name] || before.Cgroup != reading.Cgroup && r.config.Foreign(name) {
			continue
		}
		r.last[name] = timedReading{reading, now}
		if !known { // its counter may be of any age, so it only serves as the base of the next sample
			started[name] = true
		} else if now > before.at {
			r.add(name, between(before, r.last[name]))
		}
	}
	return started, hasUnits
}

// between returns the point for the time between two readings of a unit.
func between(before, now timedReading) point {
	used := now.CPU
	if now.Cgroup == before.Cgroup { // else the counter began after the reading before
		used = max(now.CPU-before.CPU, 0)
	}
	ran := (now.at - before.at).Seconds()
	cpus, memory := float32(used.Seconds()/ran), float32(now.Memory)
	return point{seconds(before.at), seconds(now.at), float32(ran), cpus, cpus, memory, memory}
}

// add appends a point to a unit's series. The lock is held.
func (r *Recorder) add(name unit.Name, p point) {
	if r.series[name] == nil {
		if len(r.series) >= unitsMax && !r.dropLongestStopped() {
			r.refused[name] = true
			return
		}
		r.series[name] = &series{}
		delete(r.refused, name)
	}
	r.series[name].add(p)
}

// dropLongestStopped forgets one unit; false if all run. The lock is held.
func (r *Recorder) dropLongestStopped() bool {
	var oldest unit.Name
	for name, s := range r.series {
		if _, runs := r.last[name]; !runs && (oldest == "" || s.end < r.series[oldest].end) {
			oldest = name
		}
	}
	delete(r.series, oldest)
	return oldest != ""
}

// expire forgets the units that have not run for a day, and returns how many are left.
func (r *Recorder) expire() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	oldest := seconds(time.Since(r.made) - monitorcalls.UsageKept)
	maps.DeleteFunc(r.series, func(_ unit.Name, s *series) bool { return s.end < oldest })
	return len(r.series)
}

// Past returns the series that q selects, by name.
func (r *Recorder) Past(q monitorcalls.UsageQuery) monitorcalls.UsageHistory {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	age := now.Sub(r.made)
	from := seconds(age - min(q.Since, monitorcalls.UsageKept))
	wanted := func(name unit.Name) bool { return selects(q, name) }
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(r.series)), func(name unit.Name) bool { return r.series[name].end <= from || !wanted(name) })
	past := monitorcalls.UsageHistory{Series: []monitorcalls.UsageSeries{}}
	if r.failure != nil {
		past.Missing = append(past.Missing, fmt.Sprintf("it takes no samples: %v", r.failure))
	}
	if slices.ContainsFunc(slices.Collect(maps.Keys(r.refused)), wanted) {
		past.Missing = append(past.Missing, fmt.Sprintf("it records only %d of its units", unitsMax))
	}
	if len(names) > q.SamplesTotal {
		past.Missing = append(past.Missing, fmt.Sprintf("only %d of its %d units are listed; name fewer units", q.SamplesTotal, len(names)))
		names = names[:q.SamplesTotal]
	}
	for _, name := range names {
		owned, limited := q.Owned[name]
		points := slices.DeleteFunc(slices.Concat(r.series[name].coarse, r.series[name].fine), func(p point) bool {
			return p.end <= from || limited && p.begin < seconds(age-owned+time.Second-1)
		})
		s := monitorcalls.UsageSeries{Unit: name}
		for _, p := range thin(points, min(q.SamplesEach, q.SamplesTotal/len(names))) {
			s.Samples = append(s.Samples, monitorcalls.UsageSample{
				Time: now.Add(time.Duration(p.end)*time.Second - age).Round(time.Second).UTC(),
				Span: time.Duration(float64(p.ran) * float64(time.Second)).Round(time.Millisecond),
				CPUs: float64(p.cpus), CPUsPeak: float64(p.cpusPeak), Memory: uint64(p.memoryPeak), MemoryMean: uint64(p.memory),
			})
		}
		if len(s.Samples) > 0 {
			past.Series = append(past.Series, s)
		}
	}
	return past
}

func selects(q monitorcalls.UsageQuery, name unit.Name) bool {
	if _, owned := q.Owned[name]; len(q.Owned) > 0 && !owned {
		return false
	}
	return len(q.Globs) == 0 || slices.ContainsFunc(q.Globs, func(glob string) bool {
		fits, _ := path.Match(glob, string(name)) // the control machine has checked the pattern
		return fits
	})
}
