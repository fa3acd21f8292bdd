package agent

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/nat"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// predecessor is the boot that last had this machine's identity, at another address, and did not
// shut down. If this machine is its clone, it may only be cut off, and still run its units.
type predecessor struct {
	machine *registry.Machine
	away    bool         // its clusterd was stopped
	fencing unit.Fencing // the strictest of its units'
}

// claimIdentity is verify for an agent that begins. It also waits until the fenced units of a
// predecessor have surely ended, as the leader does before it starts them on another machine.
func (p *presence) claimIdentity(ctx context.Context) error {
	var since time.Time
	for {
		if err := p.verify(ctx); err != nil || p.lease != 0 || p.fence == nil {
			return err
		}
		before, err := p.readPredecessor(ctx)
		switch {
		case err != nil:
			p.Log.Debug("machine's previous boot not read", "error", err)
		case before.fencing < unit.FencingLease:
			return nil
		case since.IsZero():
			since = time.Now()
			p.Log.Warn("machine waits: it did not shut down at its former address, where fenced units may still run", "address", before.machine.Address,
				"fix", "once nothing runs there: clusterctl machine confirm-dead "+before.machine.Hostname)
		case before.hasEnded(p.fence.Promise(), min(time.Since(since), time.Since(p.takenAt))):
			return nil
		}
		if !backoff.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// hasEnded takes the time for which the predecessor has had no lease. A clone makes the same promise.
func (b predecessor) hasEnded(promise registry.Fencing, silent time.Duration) bool {
	if b.away {
		silent -= promise.Away
	}
	return b.fencing == unit.FencingLease && silent >= promise.Within
}

// readPredecessor returns the zero value after an ordinary reboot or power cut.
func (p *presence) readPredecessor(ctx context.Context) (b predecessor, err error) {
	if p.recorded == nil || isSamePlace(p.recorded, p.Machine) {
		return b, nil
	}
	away, _, err := readOwn[registry.Away](ctx, p.Store, registry.AwayKey(p.ID))
	if err != nil || away.GetShutdown() {
		return b, err
	}
	b.machine, b.away = p.recorded, away != nil
	b.fencing, err = p.strictestFencing(ctx)
	return b, err
}

// isSamePlace says whether two records of a machine can't be those of an original and its clone. Behind
// NAT a clone announces the original's address, so their private sides decide.
func isSamePlace(was, is *registry.Machine) bool {
	return was.Address == is.Address && nat.Inside(was) == nat.Inside(is)
}

// strictestFencing looks at the units that are assigned to this machine.
func (p *presence) strictestFencing(ctx context.Context) (most unit.Fencing, err error) {
	asking, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	prefix := registry.AssignmentsOf(p.ID)
	assigned, err := p.Store.Range(asking, registry.Prefix(prefix))
	if err != nil {
		return most, err
	}
	for _, r := range assigned.Records {
		a, _ := registry.Decode[registry.Assignment](r) // a unit without a readable assignment and file does not start here
		src, err := hook.FetchFile(ctx, p.Store, unit.Hash(a.GetFile()))
		if registry.Unanswered(err) {
			return most, err
		}
		name := r.Key[len(prefix):]
		if f, err := unit.Parse(name, src); err == nil {
			most = max(most, fencingOf(unit.Name(name), f))
		}
	}
	return most, nil
}
