package etcd

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/membership"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// memberTimeout is how long etcd's "not yet" counts as normal: after a change it
	// wants 5 s of quiet, and a learner has to catch up.
	memberTimeout    = 30 * time.Second
	memberRetry      = 500 * time.Millisecond
	memberRetryLater = 5 * time.Second
)

// Membership carries out what membership.Plan decides. The engine leader runs it.
type Membership struct {
	Store registry.Store
	// Cluster is etcd's own call for members, of an embedded member's Client.
	Cluster clientv3.Cluster
	// Machine is the leader, on which this runs.
	Machine registry.MachineID
	// Precondition is the leadership's: without it nothing is changed.
	Precondition registry.Precondition
	Log          *slog.Logger
	// Identify returns nil if a machine shows its certificate at an endpoint; nil: no machine is called.
	Identify func(context.Context, registry.MachineID, netip.AddrPort) error

	unreached map[registry.MachineID]string      // the endpoint at which their last call failed
	losses    map[registry.MachineID][]time.Time // the last two times that a machine's member was removed for its lost data

	unconfirmed *attempt // the last step, if it ended with an error: etcd may have made the change nevertheless

	addedURL string    // the peer URL of the last learner that was added
	addedAt  time.Time // when that call returned
}

// attempt is a step, with the state and the reason for which it was planned.
type attempt struct {
	state membership.State
	step  membership.Step
	why   string
}

// relapseWithin is how soon a second loss of a member's data is held against its machine.
const relapseWithin = time.Hour

// Run keeps etcd's membership as it should be until ctx ends, and returns ctx's
// error. It acts when machines or records change, and while a change is under way.
func (m *Membership) Run(ctx context.Context) error {
	m.losses = map[registry.MachineID][]time.Time{}
	m.unreached = map[registry.MachineID]string{}
	mirror := registry.NewCache(m.Store, membership.Ranges(), m.Log)
	ended := make(chan error, 1)
	go func() { ended <- mirror.Run(ctx) }()
	refused := refusals{log: m.Log}
	for ctx.Err() == nil {
		changed := mirror.Changed()
		var due <-chan time.Time
		if mirror.Revision() > 0 {
			if again := m.pass(ctx, mirror.View(), &refused); again > 0 {
				due = time.After(again)
			}
		}
		select {
		case <-changed:
		case <-due:
		case <-ctx.Done():
		}
	}
	return <-ended
}

// pass takes at most one step and says when to look again without a change; 0
// means not at all.
func (m *Membership) pass(ctx context.Context, view registry.View, refused *refusals) time.Duration {
	state, err := m.state(ctx, view)
	if err != nil {
		return refused.note("membership of etcd not known", err)
	}
	if a := m.unconfirmed; a != nil && a.step.ShowsIn(state.Members) {
		refused.done()
		m.confirm(*a)
	}
	passedOver := m.tryNewcomers(ctx, state)
	step, why := membership.Plan(state)
	if step.Kind == membership.Nothing {
		refused.wait(why)
		if state.AwaitsLearner() {
			return memberRetry // a member's start is not a change of the registry
		}
		if passedOver {
			return memberRetryLater
		}
		return 0
	}
	if err := m.do(ctx, step); err != nil {
		m.unconfirmed = &attempt{state, step, why}
		return refused.note(step.String(), err)
	}
	refused.done()
	m.confirm(attempt{state, step, why})
	if step.OfCopy && step.Kind == membership.RemoveMember {
		return time.Millisecond // a new control machine may be waiting
	}
	return memberRetry
}

// confirm reports a step that was made, and counts a loss of data against its machine.
func (m *Membership) confirm(a attempt) {
	m.unconfirmed = nil
	state, step, why := a.state, a.step, a.why
	m.Log.Info("etcd membership changed", "step", step.String(), "reason", why)
	m.logEvent(state, step, why)
	if step.Kind == membership.RemoveMember && slices.ContainsFunc(state.Machines, func(c membership.Candidate) bool { return c.Lost == step.ID }) {
		before := m.losses[step.Machine]
		m.losses[step.Machine] = append(before[max(len(before)-1, 0):], time.Now())
	}
}

func (m *Membership) do(ctx context.Context, step membership.Step) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var ops []registry.Op
	switch {
	case step.OfCopy && step.Kind == membership.WriteRecord:
		ops = []registry.Op{{Key: registry.LearnerKey, Value: registry.Encode(step.Copy)}}
	case step.OfCopy && step.Kind == membership.DeleteRecord:
		ops = []registry.Op{{Delete: registry.Single(registry.LearnerKey)}}
	case step.Kind == membership.WriteRecord:
		ops = []registry.Op{{Key: registry.MemberKey(step.Machine), Value: registry.Encode(step.Record)}}
	case step.Kind == membership.DeleteRecord:
		ops = []registry.Op{{Delete: registry.Single(registry.MemberKey(step.Machine))}}
	}
	// etcd compares nothing when it changes members, so the leadership is checked
	// right before: a leader that is deposed in between can still make this one change.
	_, err := m.Store.Commit(ctx, []registry.Precondition{m.Precondition}, ops)
	if err != nil {
		return err
	}
	switch step.Kind {
	case membership.AddLearner:
		err = m.addLearner(ctx, step.PeerURL)
	case membership.Promote:
		_, err = m.Cluster.MemberPromote(ctx, step.ID)
	case membership.RemoveMember:
		_, err = m.Cluster.MemberRemove(ctx, step.ID)
	case membership.MoveMember:
		_, err = m.Cluster.MemberUpdate(ctx, step.ID, []string{step.PeerURL})
	}
	return err
}

// addLearner never adds one address twice in a second, which is planned when the machine with the
// registry's copy becomes a control machine. etcd derives a member's ID from its address and the
// second, and refuses the ID of a removed member. The refused entry stays in the log. A member that
// restarts replays it unchecked, and then dials that ID twenty times a second until it stops.
func (m *Membership) addLearner(ctx context.Context, peerURL string) error {
	nextSecond := m.addedAt.Truncate(time.Second).Add(time.Second)
	if peerURL == m.addedURL && !backoff.Sleep(ctx, min(time.Until(nextSecond), time.Second)) {
		return ctx.Err()
	}
	_, err := m.Cluster.MemberAddAsLearner(ctx, []string{peerURL})
	m.addedURL = peerURL
	m.addedAt = time.Now()
	return err
}

// state is the registry's, with the members as etcd itself lists them.
func (m *Membership) state(ctx context.Context, view registry.View) (membership.State, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	s, err := membership.Read(view)
	if err != nil {
		return s, err
	}
	list, err := m.Cluster.MemberList(ctx)
	if err != nil {
		return s, err
	}
	if i := slices.IndexFunc(s.Machines, func(c membership.Candidate) bool { return c.Machine == m.Machine }); i > 0 {
		// It is sorted as if it had been up longest, so that it is removed last:
		// removing it takes an election.
		s.Machines = slices.Concat(s.Machines[i:i+1], s.Machines[:i], s.Machines[i+1:])
	}
	owner := make(map[string]registry.MachineID, len(s.Machines))
	for i, c := range s.Machines {
		losses := m.losses[c.Machine]
		s.Machines[i].Relapsed = len(losses) == 2 && time.Since(losses[0]) < relapseWithin
		if c.Alive || owner[membership.PeerURL(c.Peer)] == "" { // a dead machine's address may be in use again
			owner[membership.PeerURL(c.Peer)] = c.Machine
		}
	}
	s.Members = nil
	for _, e := range list.Members {
		member := membership.Member{ID: e.ID, Machine: registry.MachineID(e.Name), Learner: e.IsLearner, Started: e.Name != ""}
		if len(e.PeerURLs) > 0 {
			member.PeerURL = e.PeerURLs[0]
		}
		if !member.Started {
			member.Machine = owner[member.PeerURL]
		}
		s.Members = append(s.Members, member)
	}
	slices.SortFunc(s.Members, func(a, b membership.Member) int { return strings.Compare(string(a.Machine), string(b.Machine)) })
	return s, nil
}

// logEvent makes an event of a step that changes who the control machines are.
func (m *Membership) logEvent(s membership.State, step membership.Step, why string) {
	state := map[membership.StepKind]string{
		membership.AddLearner:   "becomes a control machine: " + why,
		membership.Promote:      "is a control machine",
		membership.RemoveMember: "is no longer a control machine: " + why,
	}[step.Kind]
	i := slices.IndexFunc(s.Machines, func(c membership.Candidate) bool { return c.Machine == step.Machine })
	if state != "" && i >= 0 && !step.OfCopy {
		m.Log.Info("control machines changed", "machine", step.Machine, "hostname", s.Machines[i].Name(), "state", state, registry.EventKey, registry.EventMachine)
	}
}

// refusals distinguishes a normal delay from one that somebody should know about.
type refusals struct {
	log     *slog.Logger
	since   time.Time
	warned  bool
	waiting string
}

func (r *refusals) note(what string, err error) time.Duration {
	if r.since.IsZero() {
		r.since = time.Now()
	}
	usual := errors.Is(err, rpctypes.ErrUnhealthy) || errors.Is(err, rpctypes.ErrMemberLearnerNotReady) ||
		errors.Is(err, rpctypes.ErrMemberNotEnoughStarted) || errors.Is(err, context.Canceled)
	if usual && time.Since(r.since) < memberTimeout {
		return memberRetry
	}
	if !r.warned {
		r.warned = true
		r.log.Warn("etcd membership waits", "step", what, "error", err)
	}
	return memberRetryLater
}

func (r *refusals) done() { *r = refusals{log: r.log} }

func (r *refusals) wait(why string) {
	if why != r.waiting {
		r.waiting = why
		if why != "" {
			r.log.Info("etcd membership waits", "reason", why)
		}
	}
}
