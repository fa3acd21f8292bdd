package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/gossip"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/etcd"
	"github.com/clusterd/clusterd/registry/pki"
)

// ordinary is the role of a machine that is not a control machine: the agent, over
// a control machine's gate. When the leader has chosen this machine to be a
// control machine, it returns its etcd member, started; the agent runs until
// then, so that the machine is never without one for long.
func (d *daemon) ordinary(ctx context.Context) (*etcd.Member, error) {
	d.server.SetOrdinary(true)
	defer d.server.SetOrdinary(false)
	conn, err := etcd.Dial(d.gates(), d.credentials.ClientTLS(pki.Control))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	store := etcd.NewStore(conn, d.id.KeyPrefix)
	a, err := d.newAgent(store, false)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var member *etcd.Member
	var side sync.WaitGroup
	side.Go(func() {
		if member = d.followMembers(ctx, store, cancel, func() { conn.SetEndpoints(d.gates()) }); member != nil {
			cancel(agent.ErrHandover)
		}
	})
	side.Go(func() { d.fail(cancel, "gates", d.followGates(ctx, conn)) })
	d.fail(cancel, "agent", a.Run(ctx))
	cancel(nil)
	side.Wait()
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, agent.ErrHandover):
		return member, nil
	case member != nil:
		return nil, errors.Join(ignoreCanceled(cause), d.stopMember(member))
	default:
		return nil, ignoreCanceled(cause)
	}
}

func ignoreCanceled(err error) error {
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// followMembers keeps the list of control machines until ctx ends, or until
// this machine is one of them and its member could be started. It calls stop when the
// list can't be kept.
func (d *daemon) followMembers(ctx context.Context, store registry.Store, stop context.CancelCauseFunc, changed func()) *etcd.Member {
	members := registry.NewCopy(store, []registry.Range{registry.Prefix(registry.ClusterPrefix)}, d.log)
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	running.Go(func() { d.fail(stop, "list of control machines", members.Run(ctx)) })
	defer running.Wait()
	defer cancel()
	for told := ""; ; {
		news := members.Changed()
		var own *registry.Member
		read := members.Revision() > 0
		if read {
			d.learnEpoch(epochOf(members)) // which a member of its etcd has, too
			own = d.learnMembers(members.View())
			d.server.LearnOperators(members.View())
			changed()
		}
		member, err := d.tendMember(ctx, read, own)
		again := time.Minute
		switch {
		case member != nil:
			return member
		case errors.Is(err, errResume):
			stop(agent.ErrHandover)
			return nil
		case err != nil:
			d.log.Warn("this machine's etcd member is not as the cluster wants it yet", "error", err)
			again = 2 * time.Second
		case d.memberFault().any():
			again = time.Second
		}
		if status := d.ordinaryStatus(read); status != told {
			notify(d.log, "STATUS="+status)
			told = status
		}
		retry := time.NewTimer(again)
		select {
		case <-ctx.Done():
			retry.Stop()
			return nil
		case <-news:
		case <-retry.C:
		}
		retry.Stop()
	}
}

// joinMembers starts this machine's etcd member by its record.
func (d *daemon) joinMembers(ctx context.Context, own *registry.Member) (*etcd.Member, error) {
	if err := d.fetchControlCredentials(ctx); err != nil {
		return nil, err
	}
	return d.startMember(ctx, own)
}

// learnMembers takes the control machines from the registry, keeps what a
// restart needs to find them, and returns this machine's own record.
func (d *daemon) learnMembers(view registry.View) *registry.Member {
	members := map[registry.MachineID]*registry.Member{}
	var gates, apis, peers []string
	var sole registry.Revision
	for rec := range view.Range(registry.Prefix(registry.MembersPrefix)) {
		m, err := registry.Decode[registry.Member](rec)
		if err != nil {
			d.log.Error("record of an etcd member can't be read", "error", err)
			continue
		}
		members[registry.MachineID(rec.Key[len(registry.MembersPrefix):])] = m
		if sole = 0; len(members) == 1 && members[d.id.Machine].GetEtcdId() != 0 {
			sole = rec.Created
		}
		if m.Promoted && m.Gate != "" {
			gates = append(gates, m.Gate)
			apis = append(apis, m.Api)
			peers = append(peers, m.Gossip)
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.members = members
	d.gossip.Peers(slices.Concat(peers, d.sought))
	if len(gates) > 0 && (!slices.Equal(gates, d.id.Gates) || sole != d.id.Sole) {
		d.id.Gates, d.id.APIs, d.id.Gossip, d.id.Sole = gates, apis, peers, sole
		if err := WriteIdentity(d.DataDir, d.id); err != nil {
			d.log.Warn("list of control machines not kept", "error", err)
		}
	}
	return members[d.id.Machine]
}

// gates are those of the control machines that are known, or heard of: the registry may
// have been restored elsewhere. Gates to an older registry are left out.
func (d *daemon) gates() []string {
	heard, epoch := d.gossip.Controls(), d.epoch()
	var gates []string
	for _, c := range since(heard, epoch) {
		gates = append(gates, c.Gate)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, known := range d.id.Gates {
		old := slices.ContainsFunc(slices.Collect(maps.Values(heard)), func(c gossip.Control) bool { return c.Gate == known && c.Epoch < epoch })
		for m, c := range heard { // the registry may be heard through this very gate, which has moved
			old = old || d.members[m].GetGate() == known && c.Gate != known
		}
		if !old && !slices.Contains(gates, known) {
			gates = append(gates, known)
		}
	}
	return gates
}

// followGates has conn use the gates that are heard of, until ctx ends. Its only error is
// registry.ErrRestored: what is known of the older registry says nothing of a later one,
// which may be past the same revision already.
func (d *daemon) followGates(ctx context.Context, conn *etcd.Connection) error {
	tick := time.NewTicker(epochEach)
	defer tick.Stop()
	for last := d.gates(); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if epoch := d.laterEpoch(ctx); epoch != 0 {
			d.learnEpoch(epoch)
			return registry.ErrRestored
		}
		if now := d.gates(); !slices.Equal(now, last) && len(now) > 0 {
			conn.SetEndpoints(now)
			last = now
		}
	}
}

func (d *daemon) apis() []string {
	var apis []string
	for _, c := range since(d.gossip.Controls(), d.epoch()) {
		apis = append(apis, c.API)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, known := range d.id.APIs {
		if !slices.Contains(apis, known) {
			apis = append(apis, known)
		}
	}
	return apis
}

// errMemberEnded says that the etcd member ended by itself, as one does that is
// no longer a member.
var errMemberEnded = fmt.Errorf("this machine's etcd member ended by itself: %w", agent.ErrHandover)

// control is the role of a control machine: the etcd member and, over it, the
// gate, the API's copy, the engine candidate and the agent.
func (d *daemon) control(ctx context.Context, member *etcd.Member) error {
	ctx, cancel := afterStepDown(ctx, member)
	defer cancel(nil)
	d.setFault(fault{})
	c := d.newController(member.Connection(), cancel)
	c.membership = member.Client()
	c.room.Member = member
	c.ended = member.Done()
	c.isMember = func(ctx context.Context) (bool, error) { return d.isMember(ctx, member.ID()) }
	err := c.run(ctx)
	d.log.Debug("stopping the etcd member")
	stop := d.stopMember
	if moved(ctx) {
		stop = d.abandonMember
	}
	if running := stop(member); running != nil {
		if err != nil {
			d.log.Warn("control machine's work ended", "error", err)
		}
		return running // without err: a machine that is no longer a member puts its data aside
	}
	return err
}

func (d *daemon) stopMember(member *etcd.Member) error {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownMax)
	defer cancel()
	return member.Stop(ctx)
}

// startMember starts this machine's etcd member; own is its record when it is
// to join the members now.
func (d *daemon) startMember(ctx context.Context, own *registry.Member) (*etcd.Member, error) {
	notify(d.log, "STATUS=control machine; starting its etcd member")
	if err := d.renewPeer(time.Now()); err != nil {
		return nil, fmt.Errorf("certificate of this machine's etcd member: %w", err)
	}
	config := d.MemberConfig(d.id, own.GetInitialCluster(), d.log)
	config.Dying = d.memberDies
	first := !etcd.Initialised(config.Dir)
	member, err := etcd.StartMember(ctx, config)
	if err == nil && first {
		// A new member knows no leader for a moment, and calls would fail as if the
		// majority was lost. One with data may really have lost it, and must not wait.
		select {
		case <-member.Ready():
		case <-member.Done():
		case <-ctx.Done():
		case <-time.After(firstElectionMax):
		}
	}
	return member, err
}

// firstElectionMax is how long a new member is given to find a leader before it is used.
const firstElectionMax = 3 * time.Second

// MemberConfig says how this machine's etcd member runs.
func (c Config) MemberConfig(id *Identity, initialCluster string, log *slog.Logger) etcd.MemberConfig {
	dir := PkiDir(c.DataDir)
	return etcd.MemberConfig{
		Machine: id.Machine, Dir: etcdDir(c.DataDir), Token: id.Cluster,
		Listen: HostPort(id.Address, c.PeerPort), Advertise: HostPort(id.Address, c.PeerPort),
		CertFile: dir.File(pki.PeerCertificate), KeyFile: dir.File(pki.PeerKey), CAFile: dir.File(pki.PeerCACertificate),
		InitialCluster: initialCluster, QuotaBytes: int64(c.EtcdQuotaMiB) << 20, Election: c.EtcdElection, Log: log,
	}
}
