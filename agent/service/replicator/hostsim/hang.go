package hostsim

import (
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
)

// Delay is why a disk keeps its users waiting.
type Delay int32

const (
	NoDelay Delay = iota
	Frozen        // as by fsfreeze; a flush has nothing to do, and returns
	Dead          // its device completes no request
	Busy          // its device works off a long queue
)

// delayPoll is how often a waiting worker looks whether the delay has ended.
const delayPoll = 200 * time.Millisecond

// delayState is part of a [Machine].
type delayState struct{ delay atomic.Int32 }

// SetDelay holds up all workers and requests that need the disk. They wait before they begin, since
// simulated time stands still while a goroutine waits for a lock.
func (s *delayState) SetDelay(d Delay) { s.delay.Store(int32(d)) }

func (s *delayState) has(d Delay) bool { return Delay(s.delay.Load()) == d }

// Hangs says that the disk takes no write.
func (s *delayState) Hangs() bool { return s.has(Frozen) || s.has(Dead) }

func (p *process) awaitDisk() {
	for !p.has(NoDelay) && sleep(p.alive, delayPoll) {
	}
}

type probe struct{ *process }

func (s storage) NewProbe(string) host.Probe { return probe(s) }

func (p probe) AwaitThaw() {
	if p.has(Frozen) {
		p.awaitDisk()
	}
}

func (p probe) Flush() {
	if !p.has(Frozen) {
		p.awaitDisk()
	}
}

// Completed rises seldom on a busy disk, so that a flush begins in between.
func (p probe) Completed() (uint64, bool) {
	const secondsEach = 3
	if p.has(Busy) {
		return uint64(time.Now().Unix() / secondsEach), true
	}
	return 1, true
}
