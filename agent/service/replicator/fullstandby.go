package replicator

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/clusterd/clusterd/agent/volume/pool"
	"github.com/clusterd/clusterd/registry/volume/space"
)

// A full standby takes no streams, and so would never learn that the data which fills it is
// deleted. The primary therefore says when an increment frees more than it takes.
const (
	freesParameter = "frees"
	// advanceBytes is how much such an increment may take before it frees anything.
	advanceBytes = 128 << 20
)

// checkFrees decides what the next round tells a standby. Only its sender calls it.
func (snd *sender) checkFrees(ctx context.Context, s *standby) {
	if s.peer.frees = false; !s.peer.isFull.Load() || time.Now().Before(s.peer.measureNext) {
		return
	}
	snd.mu.Lock()
	parent := s.has
	if parent.String() == "" && len(snd.dataset.snapshots) > 0 { // it has been full since this service started
		parent = snd.dataset.snapshots[0]
	}
	snd.mu.Unlock()
	if parent.String() == "" {
		return
	}
	began := time.Now()
	// After an error the standby stays full, which is reported.
	if found, err := snd.host.Measure(ctx, snd.live(), snd.path(parent)); err == nil {
		takes, frees := found[0].OwnBytes, found[1].OwnBytes
		s.peer.frees = takes <= advanceBytes && frees >= takes+space.WorthBytes
	}
	s.peer.measureNext = began.Add(max(tidyEvery, measuringShare*time.Since(began)))
}

// advanceFor is how much of a request's stream is taken without a check for space.
func advanceFor(r *http.Request) int {
	if r.URL.Query().Has(freesParameter) {
		return advanceBytes
	}
	return 0
}

// refusalOf says why a standby takes no stream from the sender of a request.
func (k *replicator) refusalOf(r *http.Request) error {
	if err := k.problem(); !errors.Is(err, pool.ErrFull) || advanceFor(r) == 0 {
		return err
	}
	return nil
}
