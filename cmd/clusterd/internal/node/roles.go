package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/doctor"
	"github.com/clusterd/clusterd/agent/hook/recovery"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
)

// roles runs this machine's role, and the next one when that changes.
func (d *daemon) roles(ctx context.Context) error {
	for {
		keyed, cancel := d.loadKeys(ctx)
		err := d.rolesWithKeys(keyed)
		cancel(nil)
		hasOtherKeys := errors.Is(context.Cause(keyed), errOtherKeys)
		if !hasOtherKeys || err != nil && !errors.Is(err, errOtherKeys) {
			return err
		}
		if ctx.Err() != nil { // told to stop meanwhile: it has to be in the cluster to tell the others
			var end context.CancelFunc
			ctx, end = context.WithCancel(context.WithoutCancel(ctx))
			defer time.AfterFunc(leaveMax, end).Stop()
		}
	}
}

// rolesWithKeys is roles for as long as this machine's etcd needs no other keys.
func (d *daemon) rolesWithKeys(ctx context.Context) error {
	if len(d.EtcdEndpoints) > 0 {
		return d.outside(ctx)
	}
	if d.justBooted && d.id.HasMember(d.Config) && d.id.Snapshot().CopyAt != "" {
		if err := recovery.Mark(d.RunDir); err != nil {
			return fmt.Errorf("hold back units with data: %w", err)
		}
		d.peers.AwaitCopy(ctx)
	}
	var running *etcd.Member
	for ctx.Err() == nil {
		var err error
		switch {
		case running != nil:
			id := running.ID()
			switch err = d.control(ctx, running); {
			case errors.Is(err, member.ErrSuperseded):
				err = d.peers.Yield(d.EtcdDir(), err)
			case errors.Is(err, member.ErrEnded) && !d.id.Bootstrap:
				d.supervisor.Ended(ctx, id, err)
				err = nil
			default:
				return err
			}
			running = nil
		case d.id.HasMember(d.Config):
			if err = d.peers.CheckSuperseded(ctx, d.EtcdDir()); err != nil {
				err = d.peers.Yield(d.EtcdDir(), err)
			} else if running, err = d.supervisor.Resume(ctx); running == nil && err == nil {
				running, err = d.ordinary(ctx)
			}
		default:
			recovery.Unmark(d.RunDir) // it has no registry that could be outdated
			running, err = d.ordinary(ctx)
		}
		if errors.Is(err, registry.ErrRestored) {
			d.log.Warn("the cluster continues with a restored cluster store; this machine switches to it")
			err = nil
		}
		if err = ignoreCanceled(err); err != nil {
			return err
		}
	}
	if running != nil {
		return member.Stop(running)
	}
	return nil
}

// ordinary is the role of a machine that is not a control machine: the agent, over
// a control machine's gate. When the leader has chosen this machine to be a
// control machine, it returns its etcd member, started; the agent runs until
// then, so that the machine is never without one for long.
func (d *daemon) ordinary(ctx context.Context) (*etcd.Member, error) {
	d.server.SetOrdinary(true)
	defer d.server.SetOrdinary(false)
	store, conn, err := d.id.Dial(d.peers.Gates())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	a, err := d.newAgent(store, false)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var started *etcd.Member
	members := registry.NewCache(store, []registry.Range{registry.Prefix(registry.ClusterPrefix)}, d.log)
	d.probes.Follow(members)
	d.follower.Watch(members)
	d.cluster.Store(members)
	wait := start(ctx, cancel, []task{
		{"list of control machines", members.Run},
		{"keys", loop(func(ctx context.Context) { d.confirmKeys(ctx, members) })},
		{"ingress", loop(d.proxy.Follow(members, store))},
		{"kept images", loop(d.images.Follow(members, store))},
		{"rules for signatures", loop(d.trust.Follow(members, nil))},
		{"etcd member", loop(func(ctx context.Context) {
			defer d.learner.Stop()
			started = d.followMembers(ctx, members, store, conn)
			cancel(agent.ErrHandover) // without effect if ctx has ended
		})},
		{"gates", func(ctx context.Context) error { return d.peers.FollowGates(ctx, conn) }},
	})
	stopOnError(cancel, "agent", a.Run(ctx))
	cancel(nil)
	wait()
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, agent.ErrHandover):
		return started, nil
	case started != nil:
		return nil, errors.Join(ignoreCanceled(cause), member.Stop(started))
	default:
		return nil, ignoreCanceled(cause)
	}
}

// followMembers keeps the list of control machines. It returns this machine's etcd member once a
// new one has started, and nil when the old one is to be resumed or ctx ends.
func (d *daemon) followMembers(ctx context.Context, members *registry.Cache, store registry.Store, conn *etcd.Connection) *etcd.Member {
	reportedExpiry := ""
	for shown := ""; ; {
		changed := members.Changed()
		var own *registry.Member
		read, again := members.Revision() > 0, time.Minute
		if read {
			d.justBooted = false
			d.peers.LearnEpoch(members) // which a member of its etcd has, too
			view := members.View()
			d.keepMinVersion(view)
			own = d.peers.Learn(view)
			d.server.LearnOperators(view)
			conn.SetEndpoints(d.peers.Gates())
			again = min(again, d.learner.Reconcile(ctx, store, view)) // first: a member needs the learner's port
		}
		started, err := d.supervisor.Reconcile(ctx, read, own)
		switch {
		case started != nil, errors.Is(err, member.ErrResume):
			return started
		case err != nil:
			d.log.Warn("this machine's etcd member is not in its desired state yet", "error", err)
			again = 2 * time.Second
		case d.supervisor.Fault().IsSet():
			again = time.Second
		case !read:
			again = 2 * time.Second // to say soon that it has missed a rotation
		}
		reportedExpiry = d.reportExpiry(reportedExpiry)
		if status := d.ordinaryStatus(read); status != shown {
			if why := d.supervisor.Fault().Reason; why != "" {
				d.saveTrouble(status, doctor.MemberDown(why))
			}
			if d.id.Credentials.IsOutdated() {
				d.saveTrouble(status, doctor.LockedOut(d.id.IsWorker()))
			}
			notifySystemd(d.log, "STATUS="+status)
			shown = status
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-time.After(again):
		}
	}
}

// control is the role of a control machine: the etcd member and, over it, the
// gate, the API's copy, the engine candidate and the agent.
func (d *daemon) control(ctx context.Context, m *etcd.Member) error {
	ctx, cancel := afterStepDown(ctx, m)
	defer cancel(nil)
	d.supervisor.ClearFault()
	c := d.newController(m.Connection(), m, cancel)
	err := c.run(ctx)
	d.log.Debug("stopping the etcd member")
	stop := member.Stop
	if moved(ctx) {
		stop = member.Abandon
	}
	if running := stop(m); running != nil {
		if err != nil {
			d.log.Warn("control machine's work ended", "error", err)
		}
		return running // without err: a machine that is no longer a member puts its data aside
	}
	return err
}

// stepDownMax is how long clusterd delays its end so that another etcd member leads.
const stepDownMax = 500 * time.Millisecond

// afterStepDown returns a context that ends after ctx, once the member doesn't lead etcd. When
// a machine shuts down, the engine moves its units at once; those writes must not meet the
// change of leader. A machine that has lost its address reaches nobody who could take over.
func afterStepDown(ctx context.Context, m *etcd.Member) (context.Context, context.CancelCauseFunc) {
	later, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	forget := context.AfterFunc(ctx, func() {
		if !moved(ctx) {
			limited, done := context.WithTimeout(later, stepDownMax)
			defer done()
			m.StepDown(limited)
		}
		cancel(context.Cause(ctx))
	})
	return later, func(cause error) {
		forget()
		cancel(cause)
	}
}

// task is one of the activities that a role runs side by side.
type task struct {
	name string // begins the message of its error
	run  func(context.Context) error
}

// loop adapts an activity that returns no error.
func loop(run func(context.Context)) func(context.Context) error {
	return func(ctx context.Context) error {
		run(ctx)
		return nil
	}
}

// start runs tasks until ctx ends, and calls stop when one fails. wait returns once all have ended.
func start(ctx context.Context, stop context.CancelCauseFunc, tasks []task) (wait func()) {
	var running sync.WaitGroup
	for _, t := range tasks {
		running.Go(func() { stopOnError(stop, t.name, t.run(ctx)) })
	}
	return running.Wait
}

func stopOnError(stop context.CancelCauseFunc, what string, err error) {
	if ignoreCanceled(err) != nil {
		stop(fmt.Errorf("%s: %w", what, err))
	}
}

func ignoreCanceled(err error) error {
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
