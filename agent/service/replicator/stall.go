package replicator

import (
	"errors"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/volume/pool"
	"github.com/clusterd/clusterd/registry"
)

// stallState notices that confirmations fail because of the primary.
type stallState struct {
	refused, confirmed atomic.Bool // a call of the ingress, since the last report
	since              time.Time   // zero: they don't fail; the dataset's lock guards it
}

// noteCall takes the result of a confirmation or a check.
func (s *stallState) noteCall(err error) {
	if err == nil {
		s.confirmed.Store(true)
	} else {
		s.refused.Store(true)
	}
}

// reportStall says that the primary's own errors fail the calls of the ingress. Until a call has met
// them, the units serve well, and a failover would only lose writes. The lock is held.
func (cf *confirmer) reportStall(r *registry.DatasetReplica) {
	s := &cf.stall
	isOwed := s.refused.Swap(false) || cf.confirmations.waiting > 0
	hasConfirmed := s.confirmed.Swap(false)
	problem := cf.sender.sendProblem()
	confirms := cf.dataset.serves && len(cf.dataset.order.GetConfirmsFor()) > 0
	switch {
	case !confirms, hasConfirmed, problem == nil, cf.lacksSpace(problem):
		s.since = time.Time{}
	case s.since.IsZero() && isOwed:
		s.since = time.Now()
	}
	if !s.since.IsZero() && time.Since(s.since) >= registry.StallReportAfter {
		r.Stall = &registry.Stall{Cause: registry.StallCause_STALL_ROUNDS, Error: oneLine(problem)}
	}
}

// lacksSpace says that an error may come from a full pool or volume. The same data would fill the next primary.
func (cf *confirmer) lacksSpace(err error) bool {
	isFull := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
	return isFull || cf.dataset.limit.reached || errors.Is(cf.replicator.problem(), pool.ErrFull)
}
