package replicator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/protocol"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// faults is a row of rounds that have failed because of the standby. The zero value is no fault.
type faults struct{ first, last time.Time }

// note takes the result of a round.
func (f *faults) note(err error) {
	if err == nil || isOwnFault(err) {
		*f = faults{}
		return
	}
	f.last = time.Now()
	if f.first.IsZero() {
		f.first = f.last
	}
}

// lasted does not count a round under way that the standby has answered, since that may be a large one.
func (f faults) lasted(answeredAt time.Time) time.Duration {
	if f.first.IsZero() || answeredAt.After(f.last) {
		return f.last.Sub(f.first)
	}
	return time.Since(f.first)
}

// isOwnFault says that a round has failed on the primary.
func isOwnFault(err error) bool {
	_, is := errors.AsType[sourceError](err)
	return is
}

// progressOf describes a standby to package protocol, and remembers its silence. The lock is held.
func (snd *sender) progressOf(id string) (p protocol.Progress) {
	s := snd.standbys[id]
	// The leader takes a dead standby off the grantors. That ends its heartbeats, but not its silence.
	if slices.Contains(snd.dataset.order.PrimaryGrant().GetGrantors(), id) || s != nil && s.isSilent {
		p.SilentFor = snd.dataset.granted.silence(id)
	}
	if s == nil {
		return p
	}
	if at := s.peer.tookDataAt.Load(); at != nil { // a burst can fill the link, and delay the heartbeats
		p.SilentFor = min(p.SilentFor, time.Since(*at))
	}
	s.isSilent = protocol.Progress{SilentFor: p.SilentFor}.IsFailing()
	p.Has = s.has
	p.Fails = s.problem != nil
	p.FailsFor = s.faults.lasted(s.heardAt)
	if !s.busySince.IsZero() {
		p.BusyFor = time.Since(s.busySince)
	}
	return p
}

func (snd *sender) allProgress() map[string]protocol.Progress {
	all := map[string]protocol.Progress{}
	for _, id := range snd.dataset.order.GetStandbys() {
		all[id] = snd.progressOf(id)
	}
	return all
}

// sendProblem says why rounds fail on this machine; nil: they don't, or one standby still gets its
// snapshots. The lock is held.
func (snd *sender) sendProblem() (problem error) {
	for _, id := range snd.dataset.order.GetStandbys() {
		switch s := snd.standbys[id]; {
		case s == nil:
		case isOwnFault(s.problem):
			problem = s.problem
		case s.problem == nil && !s.currentAt.IsZero():
			return nil
		}
	}
	return problem
}

func (snd *sender) lag(context.Context, api.None) (api.VolumeLag, error) {
	snd.mu.Lock()
	defer snd.mu.Unlock()
	lag := api.VolumeLag{Standbys: map[registry.MachineID]time.Duration{}}
	if snd.dataset.serves {
		snd.needsSnapshot() // an idle dataset has no lag
	}
	for id, s := range snd.standbys {
		if !s.currentAt.IsZero() {
			lag.Standbys[registry.MachineID(id)] = time.Since(s.currentAt)
		}
	}
	return lag, nil
}
