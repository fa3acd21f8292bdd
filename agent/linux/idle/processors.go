package idle

import (
	"context"
	"os"
	"runtime"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	loadEvery = time.Second // between two looks at the CPU time
	// restingTime is the most CPU time that a process at rest uses between two looks.
	restingTime = loadEvery / 20
)

// Processors sets GOMAXPROCS to 1 while the process is at rest. With more, Go wakes a second thread
// whenever one goroutine passes a message to another, and that thread finds nothing to do.
// Make it with NewProcessors.
type Processors struct {
	work    chan struct{}
	used    func() time.Duration // see busyTime
	setRest func(bool)
}

// NewProcessors returns a Processors that changes nothing before Run.
func NewProcessors() *Processors {
	return &Processors{work: make(chan struct{}, 1), used: busyTime, setRest: setRest}
}

// busyTime is the CPU time so far, plus an interval for each page that was read from the disk. Such a
// fault holds up its processor, and so would stop all heartbeats of a process that has only one.
func busyTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // only wrong arguments fail
	return busyTimeOf(usage)
}

func busyTimeOf(usage syscall.Rusage) time.Duration {
	return time.Duration(usage.Utime.Nano()+usage.Stime.Nano()) + time.Duration(usage.Majflt)*loadEvery
}

func setRest(isResting bool) {
	switch {
	case os.Getenv("GOMAXPROCS") != "": // the operator has chosen
	case isResting:
		runtime.GOMAXPROCS(1)
	default:
		runtime.SetDefaultGOMAXPROCS()
	}
}

// Wake announces work, which gets all processors at once. It never blocks. Work that is not
// announced gets them when its CPU time shows, after a second.
func (p *Processors) Wake() {
	select {
	case p.work <- struct{}{}:
	default:
	}
}

// Run returns when ctx ends, with all processors in use. Code that sizes something by GOMAXPROCS
// must have done so before.
func (p *Processors) Run(ctx context.Context) {
	defer p.setRest(false)
	for p.awaitRest(ctx) {
		p.setRest(true)
		p.awaitWork(ctx)
		p.setRest(false)
	}
}

// awaitRest returns after a whole interval without work; false: ctx has ended.
func (p *Processors) awaitRest(ctx context.Context) bool {
	for backoff.SleepToNext(ctx, loadEvery) {
		select {
		case <-p.work:
		default:
		}
		before := p.used()
		if !backoff.SleepToNext(ctx, loadEvery) {
			break
		}
		if len(p.work) == 0 && p.used()-before <= restingTime {
			return true
		}
	}
	return false
}

// awaitWork also returns when ctx ends.
func (p *Processors) awaitWork(ctx context.Context) {
	for {
		before := p.used()
		select {
		case <-ctx.Done():
			return
		case <-p.work:
			return
		case <-time.After(backoff.UntilNext(loadEvery)):
		}
		if p.used()-before > restingTime {
			return
		}
	}
}
