package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// ErrDuplicate says that another boot holds this machine's identity, and goes on holding it:
// this machine is a clone of one that runs.
var ErrDuplicate = errors.New("its identity is in use")

func leasePath(runDir string) string { return filepath.Join(runDir, "lease") }

// CheckIdentity returns ErrDuplicate if an agent made of c would; it needs Store, ID,
// Incarnation, RunDir, LeaseTTL and LeaseLeft. Unlike an agent it waits only a limited time
// for the registry's first answer, since the registry may be waiting for this machine.
func CheckIdentity(ctx context.Context, c Config, silence time.Duration) error {
	const lookEach = 250 * time.Millisecond
	c.Machine = nil
	p := &presence{Config: &c}
	if p.storedLease() != 0 {
		return nil // this boot has held it
	}
	var other rival
	for giveUp := time.Now().Add(silence); time.Now().Before(giveUp) && ctx.Err() == nil; backoff.Sleep(ctx, lookEach) {
		asking, cancel := context.WithDeadline(ctx, giveUp)
		lives, err := p.checkHolder(asking, &other)
		cancel()
		switch {
		case err == nil, errors.Is(err, registry.ErrRemoved): // the agent will learn of the removal
			return nil
		case lives:
			return err
		case errors.Is(err, ErrDuplicate):
			giveUp = time.Now().Add(max(silence, p.LeaseTTL))
		}
	}
	return ctx.Err()
}

// verify returns ErrDuplicate when another boot is alive under this machine's identity.
func (p *presence) verify(ctx context.Context) error {
	p.lease = cmp.Or(p.storedLease(), p.lease)
	var other rival
	pauses := backoff.Backoff{First: retryFirst, Max: retryMax, NoJitter: true}
	for {
		lives, err := p.checkHolder(ctx, &other)
		if lives {
			_ = os.Remove(leasePath(p.RunDir)) // so that CheckIdentity asks again; verify does in any case
		}
		if lives || err == nil || errors.Is(err, registry.ErrRemoved) {
			return err
		}
		p.Log.Debug("machine not verified", "error", err)
		if !pauses.Wait(ctx) {
			return ctx.Err()
		}
	}
}

// rival is another boot that holds this machine's identity. It may be this machine's last one.
type rival struct {
	over time.Time     // by when its lease is gone unless it lives; zero: none was met
	left time.Duration // what its lease had left when it was met, at most
}

// checkHolder looks once at who holds the identity; another boot is ErrDuplicate. lives says that
// its lease has lasted longer than a dead one's can.
func (p *presence) checkHolder(ctx context.Context, other *rival) (lives bool, err error) {
	lease, err := p.holder(ctx)
	if !errors.Is(err, ErrDuplicate) {
		*other = rival{} // without an answer there was no leader, and no lease runs out
		return false, err
	}
	// Each election of etcd makes all leases longer, in a large cluster by many seconds. So
	// the lease is asked about once more before it counts as kept.
	if !other.over.IsZero() && !time.Now().After(other.over) {
		return false, err
	}
	left := p.LeaseTTL
	if p.LeaseLeft != nil {
		var unknown error
		if left, unknown = p.LeaseLeft(ctx, lease); unknown != nil {
			*other = rival{}
			return false, unknown
		}
	}
	if !other.over.IsZero() && left <= other.left {
		return true, err
	}
	other.left = max(left, p.LeaseTTL) + time.Second // etcd counts in whole seconds
	other.over = time.Now().Add(max(left, p.LeaseTTL) + 2*p.LeaseTTL)
	return false, err
}

// holder returns ErrDuplicate, and that boot's lease, if another boot holds the identity.
func (p *presence) holder(ctx context.Context) (registry.LeaseID, error) {
	known, _, err := readOwn[registry.Machine](ctx, p.Store, registry.MachineKey(p.ID))
	p.recorded = known
	p.wasUnknown = p.wasUnknown || err == nil && known == nil
	if err != nil || known == nil {
		return 0, err
	}
	alive, rec, err := readOwn[registry.Alive](ctx, p.Store, registry.AliveKey(p.ID))
	if err != nil {
		return 0, err
	}
	if alive != nil {
		p.takenAt = time.Now()
	}
	return rec.Lease, p.contested(known, alive, rec)
}

// contested is ErrDuplicate if the machine's lease is another boot's. One of this boot that
// the agent doesn't know is an earlier clusterd's.
func (p *presence) contested(known *registry.Machine, alive *registry.Alive, rec registry.Record) error {
	same := alive.GetIncarnation() == p.Incarnation && known.GetCertificateSha256() == p.Machine.GetCertificateSha256()
	if alive == nil || rec.Lease == 0 || rec.Lease == p.lease || same {
		return nil
	}
	return fmt.Errorf("%w by %s at %s", ErrDuplicate, known.GetHostname(), known.GetAddress())
}
