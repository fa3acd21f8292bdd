package replicator

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
)

// verifyLastReplica reads the primary's data if it is to become the only copy: after a move without
// standbys, or when Copies= is taken out. A standby that replaces another needs no such check,
// since sending all data to it is one. The lock is held.
func (s *scrubber) verifyLastReplica(ctx context.Context) {
	o := s.dataset.order
	settled := o.GetPhase() == registry.DatasetPhase_DATASET_SERVING && o.GetSuccessor() == ""
	losesStandbys := len(o.GetStandbys()) > 0 && o.Copies < 2
	if !s.dataset.serves || !settled || !losesStandbys {
		if s.endVerifying != nil {
			s.endVerifying()
		}
		s.endVerifying, s.verified = nil, false
		return
	}
	if s.endVerifying != nil || s.failed != nil { // the next scrub ends a failure
		return
	}
	ctx, end := context.WithCancel(ctx)
	s.endVerifying = end
	s.replicator.workers.Go(func() {
		defer end()
		s.host.Yield(s.name + " last copy")
		err := s.verifyData(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		switch {
		case ctx.Err() != nil:
		case err != nil:
			s.endVerifying, s.failed, s.failedAt = nil, err, time.Now()
		default:
			s.verified = true
		}
		hook.Signal(s.wake)
	})
}
