package agent

import (
	"context"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// staleFor is how long the agent's assignments are distrusted after an outage. The watches
// replay what was missed one revision at a time, and don't say when they have caught up.
const staleFor = time.Minute

// staleness knows whether the agent's copy of its assignments may be out of date. A start then
// asks the registry first. [leaseWatch] only holds back new plans, and a plan may spend minutes
// on a pull or on a busy systemd before its start.
type staleness struct {
	ttl time.Duration // of the machine's lease

	mu         sync.Mutex
	renewed    time.Time // when the last heartbeat succeeded, or the agent was made
	outage     time.Time // when the last outage was noted
	unfollowed bool      // the watches are broken
}

func (s *staleness) noteHeartbeat() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.renewed) >= s.ttl {
		s.outage = time.Now()
	}
	s.renewed = time.Now()
}

// noteFollowed is called when the watches break, and when they work again.
func (s *staleness) noteFollowed(works bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outage, s.unfollowed = time.Now(), !works
}

// noteLag is called when the watches have fallen behind without an error.
func (s *staleness) noteLag() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outage = time.Now()
}

func (s *staleness) suspected() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unfollowed || time.Since(s.renewed) >= s.ttl || time.Since(s.outage) < staleFor
}

// stepToConfirm returns the step before which a new generation's assignment must be known to be
// current; nil: there is none. For an active unit that is its stop: once stopped, it has to start
// again even without the registry, which may only have lost its quorum.
func stepToConfirm(steps []Action, active bool) *Action {
	start := indexOf(steps, Start, Restart)
	if start < 0 || steps[start].Awaits || steps[start].Fenced.Binding != fence.Unbound { // a fenced start always asks the registry
		return nil
	}
	if stop := indexOf(steps[:start], Stop); active && stop >= 0 {
		return &steps[stop]
	}
	return &steps[start]
}

// confirmAssignment waits until u is known to be launched here, or until ctx ends. If the unit has
// gone elsewhere, ctx ends as soon as the watch delivers that.
func (x *executor) confirmAssignment(ctx context.Context, u unit.Name) {
	retry(ctx, func() bool {
		if !x.staleness.suspected() {
			return true
		}
		a, _, err := readRecord[registry.Assignment](ctx, x.Store, registry.AssignmentKey(x.ID, u))
		return err == nil && a.GetTarget() == registry.Target_LAUNCHED
	})
}
