package member

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/machine/gossip"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Peers is what a machine knows of the control machines: from the registry, from gossip, and
// from its identity file, where it keeps their addresses for the next start.
type Peers struct {
	Self     *identity.Store
	Gossip   *gossip.Gossip
	GatePort int // of this machine
	Log      *slog.Logger

	mu      sync.Mutex
	members map[registry.MachineID]*registry.Member // as last read from the registry
	sought  []string                                // gossip addresses of the machines that are not heard
}

// remember changes the identity. If the file can't be written, it logs the warning: only the
// next start needs the file.
func (p *Peers) remember(warning string, change func(*identity.Identity) bool) {
	if err := p.Self.Update(change); err != nil {
		p.Log.Warn(warning, "error", err)
	}
}

// Own is the registry's record of this machine's etcd member, as last read; nil if there is none.
func (p *Peers) Own() *registry.Member {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.members[p.Self.Machine]
}

// Learn takes the control machines from the registry, keeps what a
// restart needs to find them, and returns this machine's own record.
func (p *Peers) Learn(view registry.View) *registry.Member {
	members := map[registry.MachineID]*registry.Member{}
	var gates, apis, peers []string
	var sole registry.Revision
	for rec := range view.Range(registry.Prefix(registry.MembersPrefix)) {
		m, err := registry.Decode[registry.Member](rec)
		if err != nil {
			p.Log.Error("record of an etcd member can't be read", "error", err)
			continue
		}
		members[registry.MachineID(rec.Key[len(registry.MembersPrefix):])] = m
		if sole = 0; len(members) == 1 && members[p.Self.Machine].GetEtcdId() != 0 {
			sole = rec.Created
		}
		if m.Promoted && m.Gate != "" {
			gates = append(gates, m.Gate)
			apis = append(apis, m.Api)
			peers = append(peers, m.Gossip)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.members = members
	p.Gossip.Peers(slices.Concat(peers, p.sought))
	p.remember("list of control machines not saved", func(id *identity.Identity) bool {
		if len(gates) == 0 || slices.Equal(gates, id.Gates) && sole == id.Sole {
			return false
		}
		id.Gates, id.APIs, id.Gossip, id.Sole = gates, apis, peers, sole
		return true
	})
	return members[p.Self.Machine]
}

// Follow learns the other machines from a control machine's copy each second, and a last time when
// ctx ends: if this machine's address has changed, the saved addresses are its only way back.
func (p *Peers) Follow(ctx context.Context, copied *registry.Cache) {
	for seconds := 0; ; seconds++ {
		isLast := ctx.Err() != nil
		if copied.Revision() > 0 {
			if seconds%10 == 0 || len(p.Self.Snapshot().Around) < GossipAddressesMax { // few are read in no time, and each counts
				p.SeekMachines(copied.View())
			}
			p.Learn(copied.View())
		}
		if isLast {
			return
		}
		backoff.SleepToNext(ctx, time.Second)
	}
}

// Gates are those of the control machines that are known, or heard of: the registry may
// have been restored elsewhere. Gates to an older registry are left out.
func (p *Peers) Gates() []string {
	heard, epoch := p.Gossip.Controls(), p.epoch()
	var gates []string
	for _, c := range controlsSince(heard, epoch) {
		gates = append(gates, c.Gate)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, known := range p.Self.Snapshot().Gates {
		old := slices.ContainsFunc(slices.Collect(maps.Values(heard)), func(c gossip.Control) bool { return c.Gate == known && c.Epoch < epoch })
		for m, c := range heard { // the registry may be heard through this very gate, which has moved
			old = old || p.members[m].GetGate() == known && c.Gate != known
		}
		if !old && !slices.Contains(gates, known) {
			gates = append(gates, known)
		}
	}
	return gates
}

// OtherGates are the gates without this machine's own.
func (p *Peers) OtherGates() []string {
	own := p.Self.HostPort(p.GatePort)
	return slices.DeleteFunc(p.Gates(), func(gate string) bool { return gate == own })
}

// FollowGates has conn use the gates that are heard of, until ctx ends. Its only error is
// registry.ErrRestored: what is known of the older registry says nothing of a later one,
// which may be past the same revision already.
func (p *Peers) FollowGates(ctx context.Context, conn *etcd.Connection) error {
	for last := p.Gates(); backoff.Sleep(ctx, epochEach); {
		if epoch, _ := p.laterEpoch(ctx); epoch != 0 {
			p.keepEpoch(epoch)
			return registry.ErrRestored
		}
		if now := p.Gates(); !slices.Equal(now, last) && len(now) > 0 {
			conn.SetEndpoints(now)
			last = now
		}
	}
	return nil
}

// APIs are the host:port of the APIs of the control machines that are known, or heard of.
func (p *Peers) APIs() []string {
	var apis []string
	for _, c := range controlsSince(p.Gossip.Controls(), p.epoch()) {
		apis = append(apis, c.API)
	}
	for _, known := range p.Self.Snapshot().APIs {
		if !slices.Contains(apis, known) {
			apis = append(apis, known)
		}
	}
	return apis
}

// isMember asks the other control machines whether this one is the etcd member
// with this id. Only a registry that has a quorum answers.
func (p *Peers) isMember(ctx context.Context, id uint64) (bool, error) {
	others := p.OtherGates()
	if len(others) == 0 {
		return false, errors.New("no other control machine is known")
	}
	found, err := p.Self.Ask(ctx, others, registry.Single(registry.MemberKey(p.Self.Machine)))
	if errors.Is(err, registry.ErrRemoved) {
		return false, nil // any other refusal proves nothing
	}
	if err != nil {
		return false, err
	}
	for _, rec := range found.Records {
		m, err := registry.Decode[registry.Member](rec)
		if err != nil || m.GetEtcdId() == id || m.GetEtcdId() == 0 {
			return true, nil // if in doubt, it is a member
		}
	}
	return false, nil
}

// SeekMachines makes gossip ask for the machines that it doesn't hear: those that only
// know control machines which are lost, or had other addresses, never ask here. It also
// keeps where other machines gossip, to ask them when this machine starts again.
func (p *Peers) SeekMachines(view registry.View) {
	around := GossipAddresses(view.Range(registry.Prefix(registry.MachinesPrefix)), func(m registry.MachineID) bool { return m != p.Self.Machine })
	p.remember("addresses of other machines not saved", func(id *identity.Identity) bool {
		copyAt := registry.MachineID(registry.Lookup[registry.Learner](view, registry.LearnerKey).GetMachine())
		changed := !slices.Equal(around, id.Around) || copyAt != id.CopyAt
		id.Around, id.CopyAt = around, copyAt
		return changed
	})
	sought := GossipAddresses(view.Range(registry.Prefix(registry.MachinesPrefix)), func(m registry.MachineID) bool {
		return p.Gossip.State(m) != gossip.Alive
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sought = sought
}

// GossipAddressesMax is how many machines are asked at once: a few answers are enough.
const GossipAddressesMax = 50

// GossipAddresses returns the gossip addresses of the wanted machines.
func GossipAddresses(records iter.Seq[registry.Record], wanted func(registry.MachineID) bool) []string {
	var found []string
	for rec := range records {
		id, is := strings.CutPrefix(rec.Key, registry.MachinesPrefix)
		if !is || !wanted(registry.MachineID(id)) {
			continue
		}
		if m, err := registry.Decode[registry.Machine](rec); err == nil && m.GetGossip() != "" {
			found = append(found, m.GetGossip())
		}
		if len(found) == GossipAddressesMax {
			break
		}
	}
	return found
}
