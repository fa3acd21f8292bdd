package member

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/machine/gossip"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/membership"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// ErrSuperseded says that the cluster goes on with a different registry from this
// machine's: it was restored from a backup, or recovered on another control machine.
var ErrSuperseded = errors.New("the cluster continues on other machines with a newer cluster store")

// epochEach is how often a control machine checks what the others report about themselves.
const epochEach = time.Second

// WatchEpoch announces by gossip which registry this control machine serves, and at which
// addresses. It returns ErrSuperseded when others serve a later one, and nil when ctx ends.
func (p *Peers) WatchEpoch(ctx context.Context, copied *registry.Cache, own gossip.Control) error {
	defer p.Gossip.Announce(nil)
	for {
		if epoch := p.LearnEpoch(copied); epoch != 0 {
			announced := own
			announced.Epoch = epoch
			p.Gossip.Announce(&announced)
		}
		if err := p.superseded(ctx); err != nil || !backoff.SleepToNext(ctx, epochEach) {
			return err
		}
	}
}

// superseded is ErrSuperseded if the cluster has a later registry than this machine's.
func (p *Peers) superseded(ctx context.Context) error {
	switch epoch, isRemoved := p.laterEpoch(ctx); {
	case isRemoved:
		return fmt.Errorf("%w, from which this machine was removed", ErrSuperseded)
	case epoch != 0:
		return fmt.Errorf("%w: epoch %d, after %d", ErrSuperseded, epoch, p.epoch())
	}
	if p.leftBehind(ctx) {
		return fmt.Errorf("%w: this machine's disk was restored to an older state", ErrSuperseded)
	}
	return nil
}

// laterEpoch returns the epoch of a later registry than the one this machine knows; 0: there is
// none. Gossip is a hint only: every machine can say such a thing, so a control machine is asked
// for the record. isRemoved says that it refuses this machine as a removed one.
func (p *Peers) laterEpoch(ctx context.Context) (epoch uint64, isRemoved bool) {
	own := p.epoch()
	var gates []string
	for _, c := range controlsSince(p.Gossip.Controls(), own+1) {
		gates = append(gates, c.Gate)
	}
	if len(gates) == 0 {
		return 0, false
	}
	ctx, cancel := context.WithTimeout(ctx, RecordMax)
	defer cancel()
	found, err := p.Self.Ask(ctx, gates, registry.Single(registry.ClusterKey))
	if err != nil || len(found.Records) == 0 {
		p.Log.Debug("a newer cluster store was announced, but not found", "gates", gates, "error", err)
		return 0, errors.Is(err, registry.ErrRemoved)
	}
	cluster, err := registry.Decode[registry.Cluster](found.Records[0])
	if err != nil || cluster.GetEpoch() <= own {
		return 0, false
	}
	return cluster.GetEpoch(), false
}

// RecordMax is how long a control machine may take to answer a request for a record.
const RecordMax = 2 * time.Second

// meetMax is how long a control machine that starts waits for other machines' answers. It
// is short compared with a lease, which clusterd has to keep when it restarts.
const meetMax = time.Second

// CheckSuperseded asks other machines whether the cluster went on elsewhere while this one
// was away. If so, it mustn't lead them with its own registry, not even for a moment.
func (p *Peers) CheckSuperseded(ctx context.Context, etcdDir string) error {
	if !etcd.Initialised(etcdDir) {
		return nil // it has no registry yet
	}
	meeting, cancel := context.WithTimeout(ctx, meetMax)
	defer cancel()
	p.Gossip.Meet(meeting)
	return p.superseded(ctx)
}

// copyMeetMax is how long the only control machine waits after a boot for the machine with the copy.
const copyMeetMax = 10 * time.Second

// AwaitCopy waits until gossip hears the machine that keeps a copy of the registry: the cluster may
// have been recovered there, and after a boot the network may be late. The wait is bounded, since
// an operator needs the API to say that the machine is dead. Units with data wait for longer.
func (p *Peers) AwaitCopy(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, copyMeetMax)
	defer cancel()
	for m := p.Self.Snapshot().CopyAt; m != ""; {
		meeting, done := context.WithTimeout(ctx, meetMax)
		p.Gossip.Meet(meeting)
		done()
		if p.Gossip.State(m) == gossip.Alive || !backoff.Sleep(ctx, meetMax/5) {
			return
		}
	}
}

// OrdinaryBoot returns the boot of a machine that gossip hears, unless that serves a registry.
func (p *Peers) OrdinaryBoot(m registry.MachineID) string {
	if _, isControl := p.Gossip.Controls()[m]; isControl || p.Gossip.State(m) != gossip.Alive {
		return ""
	}
	return p.Gossip.Boot(m)
}

// LearnEpoch keeps the epoch of a registry, and returns it; 0 if the registry was not read yet.
func (p *Peers) LearnEpoch(copied *registry.Cache) uint64 {
	rec, _ := copied.View().Get(registry.ClusterKey)
	cluster, err := registry.Decode[registry.Cluster](rec)
	if err != nil || rec.Key == "" {
		return 0
	}
	p.keepEpoch(cluster.GetEpoch())
	return cluster.GetEpoch()
}

// controlsSince are the control machines that say they serve a registry of this epoch or a later one,
// in a fixed order.
func controlsSince(heard map[registry.MachineID]gossip.Control, epoch uint64) []gossip.Control {
	var found []gossip.Control
	for _, m := range slices.Sorted(maps.Keys(heard)) {
		if heard[m].Epoch >= epoch {
			found = append(found, heard[m])
		}
	}
	return found
}

func (p *Peers) epoch() uint64 { return max(p.Self.Snapshot().Epoch, 1) }

// keepEpoch keeps a later epoch, for a start without a quorum.
func (p *Peers) keepEpoch(epoch uint64) {
	p.remember("epoch of the cluster store not saved", func(id *identity.Identity) bool {
		if epoch <= max(id.Epoch, 1) {
			return false
		}
		id.Epoch = epoch
		return true
	})
}

// leftBehind says that this machine was the only control machine by its data, and that the
// cluster has gone on without it since: its disk was set back. A member that has peers hears
// that from them. This one would ask nobody, and lead a second cluster.
func (p *Peers) leftBehind(ctx context.Context) bool {
	sole := p.Self.Snapshot().Sole
	if sole == 0 {
		return false
	}
	for _, other := range controlsSince(p.Gossip.Controls(), p.epoch()) {
		asking, cancel := context.WithTimeout(ctx, RecordMax)
		found, err := p.Self.Ask(asking, []string{other.Gate}, registry.Prefix(registry.MembersPrefix))
		if cancel(); err == nil && membership.WentOnWithout(found.Records, p.Self.Machine, sole) {
			return true
		}
	}
	return false
}

// Yield makes this an ordinary machine of a cluster that goes on elsewhere. What its
// etcd member had is kept aside.
func (p *Peers) Yield(etcdDir string, why error) error {
	aside, err := etcd.PutAside(etcdDir)
	if err != nil {
		return fmt.Errorf("%w: %w", why, err)
	}
	p.Log.Warn("an ordinary machine now: "+why.Error(), "data", aside)
	later := controlsSince(p.Gossip.Controls(), p.epoch()+1)
	if len(later) == 0 { // it was left behind in the same epoch
		later = controlsSince(p.Gossip.Controls(), p.epoch())
	}
	return p.Self.Update(func(id *identity.Identity) bool {
		id.Sole, id.Bootstrap, id.Gates, id.APIs, id.Gossip = 0, false, nil, nil, nil
		for _, c := range later {
			id.Gates, id.APIs, id.Gossip = append(id.Gates, c.Gate), append(id.APIs, c.API), append(id.Gossip, c.Gossip)
		}
		return true
	})
}
