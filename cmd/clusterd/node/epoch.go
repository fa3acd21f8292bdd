package node

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/gossip"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/etcd"
)

// errSuperseded says that the cluster goes on with a different registry from this
// machine's: it was restored from a backup, or recovered on another control machine.
var errSuperseded = errors.New("the cluster goes on elsewhere with a later registry")

// epochEach is how often a control machine checks what the others report about themselves.
const epochEach = time.Second

// watchEpoch announces by gossip which registry this control machine serves, and ends
// this role when others serve a later one.
func (c *controller) watchEpoch(ctx context.Context, copied *registry.Copy) {
	defer c.gossip.Announce(nil)
	tick := time.NewTicker(epochEach)
	defer tick.Stop()
	for {
		if epoch := epochOf(copied); epoch != 0 {
			c.learnEpoch(epoch)
			c.gossip.Announce(&gossip.Control{
				Epoch: epoch, Gate: HostPort(c.id.Address, c.GatePort),
				API: HostPort(c.id.Address, c.APIPort), Gossip: HostPort(c.id.Address, c.GossipPort),
			})
		}
		if err := c.superseded(ctx); err != nil {
			c.stop(err)
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// superseded is errSuperseded if the cluster has a later registry than this machine's.
func (d *daemon) superseded(ctx context.Context) error {
	if epoch := d.laterEpoch(ctx); epoch != 0 {
		return fmt.Errorf("%w: epoch %d, after %d", errSuperseded, epoch, d.epoch())
	}
	if d.leftBehind(ctx) {
		return fmt.Errorf("%w: this machine's disk was set back", errSuperseded)
	}
	return nil
}

// laterEpoch returns the epoch of a later registry than the one this machine knows; 0: there is
// none. Gossip is a hint only: every machine can say such a thing, so a control machine is asked
// for the record.
func (d *daemon) laterEpoch(ctx context.Context) uint64 {
	own := d.epoch()
	var gates []string
	for _, c := range since(d.gossip.Controls(), own+1) {
		gates = append(gates, c.Gate)
	}
	if len(gates) == 0 {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, recordMax)
	defer cancel()
	found, err := d.id.ask(ctx, gates, d.credentials, registry.Single(registry.ClusterKey))
	if err != nil || len(found.Records) == 0 {
		d.log.Debug("a later registry is heard of, and not found", "gates", gates, "error", err)
		return 0
	}
	cluster, err := registry.Decode[registry.Cluster](found.Records[0])
	if err != nil || cluster.GetEpoch() <= own {
		return 0
	}
	return cluster.GetEpoch()
}

// recordMax is how long a control machine may take to answer that.
const recordMax = 2 * time.Second

// meetMax is how long a control machine that starts waits for other machines' answers. It
// is short compared with a lease, which clusterd has to keep when it restarts.
const meetMax = time.Second

// supersededBefore asks other machines whether the cluster went on elsewhere while this one
// was away. If so, it mustn't lead them with its own registry, not even for a moment.
func (d *daemon) supersededBefore(ctx context.Context) error {
	if !etcd.Initialised(etcdDir(d.DataDir)) {
		return nil // it has no registry yet
	}
	meeting, cancel := context.WithTimeout(ctx, meetMax)
	defer cancel()
	d.gossip.Meet(meeting)
	return d.superseded(ctx)
}

// epochOf is the epoch of a registry that was read; else 0.
func epochOf(copied *registry.Copy) uint64 {
	rec, _ := copied.View().Get(registry.ClusterKey)
	cluster, err := registry.Decode[registry.Cluster](rec)
	if err != nil || rec.Key == "" {
		return 0
	}
	return cluster.GetEpoch()
}

// since are the control machines that say they serve a registry of this epoch or a later one,
// in a fixed order.
func since(heard map[registry.MachineID]gossip.Control, epoch uint64) []gossip.Control {
	var found []gossip.Control
	for _, m := range slices.Sorted(maps.Keys(heard)) {
		if heard[m].Epoch >= epoch {
			found = append(found, heard[m])
		}
	}
	return found
}

func (d *daemon) epoch() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(d.id.Epoch, 1)
}

// learnEpoch keeps the epoch for a start without a quorum.
func (d *daemon) learnEpoch(epoch uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if epoch <= max(d.id.Epoch, 1) {
		return
	}
	d.id.Epoch = epoch
	if err := WriteIdentity(d.DataDir, d.id); err != nil {
		d.log.Warn("epoch of the registry not kept", "error", err)
	}
}

// seekMachines makes gossip ask for the machines that it doesn't hear: those that only
// know control machines which are lost, or had other addresses, never ask here.
func (c *controller) seekMachines(view registry.View) {
	c.keepAround(gossipers(view.Range(registry.Prefix(registry.MachinesPrefix)), func(m registry.MachineID) bool { return m != c.id.Machine }))
	sought := gossipers(view.Range(registry.Prefix(registry.MachinesPrefix)), func(m registry.MachineID) bool {
		return c.gossip.State(m) != gossip.Alive
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sought = sought
}

// keepAround keeps where other machines gossip, to ask them when this one starts again.
func (d *daemon) keepAround(around []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if slices.Equal(around, d.id.Around) {
		return
	}
	d.id.Around = around
	if err := WriteIdentity(d.DataDir, d.id); err != nil {
		d.log.Warn("addresses of other machines not kept", "error", err)
	}
}

// gossipersMax is how many machines are asked at once: a few answers are enough.
const gossipersMax = 50

// gossipers returns the gossip addresses of the wanted machines.
func gossipers(records iter.Seq[registry.Record], wanted func(registry.MachineID) bool) []string {
	var found []string
	for rec := range records {
		id, is := strings.CutPrefix(rec.Key, registry.MachinesPrefix)
		if !is || !wanted(registry.MachineID(id)) {
			continue
		}
		if m, err := registry.Decode[registry.Machine](rec); err == nil && m.GetGossip() != "" {
			found = append(found, m.GetGossip())
		}
		if len(found) == gossipersMax {
			break
		}
	}
	return found
}

// standBack makes this an ordinary machine of a cluster that goes on elsewhere. What its
// etcd member had is kept aside.
func (d *daemon) standBack(why error) error {
	aside, err := putAside(etcdDir(d.DataDir))
	if err != nil {
		return fmt.Errorf("%w: %w", why, err)
	}
	d.log.Warn("an ordinary machine now: "+why.Error(), "data", aside)
	later := since(d.gossip.Controls(), d.epoch()+1)
	if len(later) == 0 { // it was left behind in the same epoch
		later = since(d.gossip.Controls(), d.epoch())
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.id.Sole = 0
	d.id.Bootstrap, d.id.Gates, d.id.APIs, d.id.Gossip = false, nil, nil, nil
	for _, c := range later {
		d.id.Gates, d.id.APIs, d.id.Gossip = append(d.id.Gates, c.Gate), append(d.id.APIs, c.API), append(d.id.Gossip, c.Gossip)
	}
	return WriteIdentity(d.DataDir, d.id)
}
