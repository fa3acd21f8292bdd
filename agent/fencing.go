package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit"
)

// fencing tells the machine's switch of fenced units what becomes of its lease. A nil one
// does nothing.
type fencing struct {
	*fence.Switch
	store   registry.Store
	id      registry.MachineID
	ledger  *ledger
	cluster string // the file of the clusterCheck
	end     fence.Kill
	fenced  func(calls.Fence)
	manager Manager
	hooks   hook.List
	replan  func([]unit.Name) // called with units whose ledger entries were reopened
	revive  func()            // called when those that were ended may run again
	log     *slog.Logger
}

func (a *Agent) newFencing() *fencing {
	if a.Fence == nil {
		return nil
	}
	if a.Machine.Facts == nil {
		a.Machine.Facts = map[string]string{}
	}
	a.Machine.Facts[registry.FactFencing] = a.Fence.Promise().String()
	return &fencing{
		Switch: a.Fence, store: a.Store, id: a.ID, ledger: a.ledger, cluster: a.cluster.path, end: a.End, fenced: a.Fenced, manager: a.Manager, log: a.Log,
		hooks: a.hooks, revive: func() {}, replan: func([]unit.Name) {},
	}
}

func (f *fencing) warn(err error, message string, args ...any) {
	if err != nil {
		f.log.Warn(message, append(args, "error", err)...)
	}
}

// now is the moment at which something is sent; 0: not known, and then it is ignored.
func (f *fencing) now() fence.Moment {
	if f == nil {
		return 0
	}
	now, err := f.Clock()
	f.warn(err, "deadline of fenced units not extended")
	return now
}

// feed is called when the machine's lease was kept, as it was asked at the moment sent.
func (f *fencing) feed(lease registry.LeaseID, sent fence.Moment) {
	if f != nil && sent != 0 {
		f.warn(f.Feed(lease, sent), "fenced units may end")
		f.report()
	}
}

// feedInherited is feed for the lease of an earlier clusterd.
func (f *fencing) feedInherited(lease registry.LeaseID, sent fence.Moment) {
	if f != nil && f.Under(lease) {
		f.feed(lease, sent)
	}
}

// feedAgain is feed for a machine that has counted as alive since begin.
func (f *fencing) feedAgain(lease registry.LeaseID, sent fence.Moment) {
	if f.feed(lease, sent); f != nil && f.Ended() {
		f.revive()
	}
}

// report passes on a fence that is over.
func (f *fencing) report() {
	if over := f.Conclude(); len(over.Units) > 0 && f.fenced != nil {
		f.fenced(over)
	}
}

// saw is told for each unit whether it runs.
func (f *fencing) saw(u unit.Name, runs bool) {
	if f == nil {
		return
	}
	if err := f.Saw(u, runs); err != nil {
		f.warn(err, "not recorded whether a unit must restart after the cluster was unreachable", "unit", u)
	}
}

func (f *fencing) lost() {
	if f != nil {
		f.Lost()
	}
}

// back is called before the cluster is told that clusterd runs again.
func (f *fencing) back() error {
	if f == nil {
		return nil
	}
	return f.Return()
}

// leave is called after the cluster was told that clusterd stops.
func (f *fencing) leave(told fence.Moment, shutdown bool) {
	if f != nil && told != 0 {
		f.warn(f.Leave(told, shutdown), "fenced units end soon")
	}
}

// overdueEvery is how often we check whether fenced units are overdue. On a machine that
// stood still for longer, that is the first thing it does.
const overdueEvery = time.Second

// watch kills fenced units that are overdue.
func (f *fencing) watch(ctx context.Context) {
	if f == nil {
		return
	}
	ticker := time.NewTicker(overdueEvery)
	defer ticker.Stop()
	for was := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		f.Running()
		if was && !f.Held() {
			continue // it was done
		}
		killed, overdue, err := f.KillOverdue(ctx, f.end)
		if was = overdue; len(killed) > 0 || err != nil && ctx.Err() == nil {
			f.log.Warn("units with Fencing=lease may be elsewhere by now: killed", "units", killed, "error", err)
		}
	}
}

// begin is called when the machine counts as alive under a lease that it may not have had
// before. While it had none, its units may have gone elsewhere. One that still runs here
// then shows that this machine's clock stood still, as happens in a paused virtual machine:
// all fenced units are ended at once, and those that are still to run here start again.
func (f *fencing) begin(ctx context.Context, lease registry.LeaseID, sent fence.Moment) error {
	if f == nil {
		return nil
	}
	// Once fed, the switch would wait again before it kills what is overdue.
	if _, _, err := f.KillOverdue(ctx, f.end); err != nil {
		return fmt.Errorf("kill units that may be elsewhere: %w", err)
	}
	if err := f.stopTimers(ctx); err != nil {
		return err
	}
	allowed, err := f.Allowed()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(allowed, f.IsGranted) {
		if err := f.endUnproven(ctx); err != nil {
			return err
		}
	}
	gone, err := f.gone(ctx, allowed)
	if err != nil {
		return err
	}
	if len(gone) > 0 {
		f.log.Warn("units with Fencing=lease went elsewhere while this machine was away: those that still run here are ended", "gone", gone)
		if err := f.endGone(ctx, gone); err != nil {
			return err
		}
	}
	for _, u := range gone {
		if err := errors.Join(f.Forbid(u), f.ledger.reopen(u)); err != nil {
			return err
		}
	}
	f.feed(lease, sent)
	f.revive()
	if len(gone) > 0 {
		f.replan(gone) // one may have been assigned here again meanwhile
	}
	return nil
}

// endGone kills units that went elsewhere. Granted ones have a lease each, so the others run on; the
// freezer keeps systemd from restarting one that has lost its permission.
func (f *fencing) endGone(ctx context.Context, gone []unit.Name) error {
	granted := slices.DeleteFunc(slices.Clone(gone), func(u unit.Name) bool { return !f.IsGranted(u) })
	if len(granted) > 0 {
		if _, err := f.end(ctx, granted...); err != nil {
			return fmt.Errorf("kill units that went elsewhere: %w", err)
		}
	}
	if len(granted) == len(gone) {
		return nil
	}
	return f.EndNow(ctx, f.end)
}

// gone are those of some units that no longer belong here. In a registry that was emptied or
// restored, nothing says that a unit went elsewhere. An assignment that was made only to have
// a unit stopped says so: the leader is quick to write it when the machine is back.
func (f *fencing) gone(ctx context.Context, units []unit.Name) ([]unit.Name, error) {
	if len(units) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	cluster, _, err := readRecord[registry.Cluster](ctx, f.store, registry.ClusterKey)
	if err != nil {
		return nil, err
	}
	known := openClusterCheck(f.cluster, "")
	if cluster == nil || cluster.Id != known.id || cluster.Epoch != known.epoch {
		return nil, nil
	}
	// Before the assignments: one that arrives in between clears the mark.
	outlived := map[unit.Name]bool{}
	for _, u := range units {
		e, _ := f.ledger.get(u)
		outlived[u] = e.Outlived
	}
	assigned, err := f.store.Range(ctx, registry.Prefix(registry.AssignmentsOf(f.id)))
	if err != nil {
		return nil, fmt.Errorf("read which units belong here: %w", err)
	}
	here := map[string]bool{}
	for _, r := range assigned.Records {
		a, err := registry.Decode[registry.Assignment](r)
		here[r.Key] = err != nil || a.Target != registry.Target_GONE || r.Modified != r.Created
	}
	var gone []unit.Name
	for _, u := range units {
		e, _ := f.ledger.get(u)
		evicted, err := f.hooks.Evicted(ctx, u, strings.Fields(e.Pooled))
		if err != nil {
			return nil, err
		}
		unassigned := !here[registry.AssignmentKey(f.id, u)] && !outlived[u]
		if unassigned || evicted {
			gone = append(gone, u)
		}
	}
	return gone, nil
}

func (f *fencing) endUnproven(ctx context.Context) error {
	cluster, _, err := readRecord[registry.Cluster](ctx, f.store, registry.ClusterKey)
	if err != nil {
		return err
	}
	return f.EndUnproven(ctx, registryName(cluster.GetId(), cluster.GetEpoch()), f.end)
}

func registryName(cluster string, epoch uint64) string { return fmt.Sprint(cluster, " ", epoch) }

// allow lets a unit start here if the registry says that it still belongs here.
func (f *fencing) allow(ctx context.Context, u unit.Name, p fence.Permit, starts bool) error {
	return f.Allow(u, p, starts, func() error {
		a, _, err := readRecord[registry.Assignment](ctx, f.store, registry.AssignmentKey(f.id, u))
		evicted := false
		if err == nil && starts && !f.Allows(u) { // begin has revoked what the unit got with its file
			evicted, err = f.hooks.Evicted(ctx, u, a.GetPooled())
		}
		switch {
		case err != nil: // it is not the unit's fault that the registry doesn't answer
			return fmt.Errorf("%w: %w", fence.ErrNoLease, err)
		case a == nil || a.Target == registry.Target_GONE || evicted:
			return fmt.Errorf("%w: %s no longer belongs here", hook.ErrDelayed, u)
		case p.Binding == fence.ToVolumes:
			known := openClusterCheck(f.cluster, "")
			return f.NoteRegistry(registryName(known.id, known.epoch))
		}
		return nil
	})
}

func (f *fencing) forbid(u unit.Name) {
	if f != nil {
		f.warn(f.Forget(u), "a unit that is gone may still start", "unit", u)
	}
}

// unbind is for a unit whose new file has no fencing, so that no freezer watches it any longer.
func (f *fencing) unbind(u unit.Name) {
	if f != nil && f.IsGranted(u) {
		f.forbid(u)
	}
}

// fencingOf is what a unit's file says of it; a file that can't be read says nothing.
func fencingOf(u unit.Name, f *unit.File) unit.Fencing {
	if f == nil {
		return unit.FencingNone
	}
	o, err := f.Options(u)
	if err != nil {
		return unit.FencingNone
	}
	return o.Fencing
}

// replan has the next round look at units again.
func (a *Agent) replan(units []unit.Name) {
	for _, u := range units {
		if a.units[u] != nil {
			a.dirty[u] = true
		}
	}
}

// reviveFenced starts again the units that were ended while the cluster was out of
// reach, and are still to run here.
func (a *Agent) reviveFenced(ctx context.Context) {
	names := a.Fence.ToRun()
	if !a.Fence.Ended() {
		for _, u := range names { // nobody has looked while no clusterd ran
			if m := a.units[u]; m != nil && m.known && !m.working {
				a.presence.fence.saw(u, running(m.state.Active))
			}
		}
		return
	}
	if a.reviving {
		return
	}
	a.reviving = true
	a.workers.Go(func() {
		states, err := a.Manager.Observe(ctx, names)
		a.post(ctx, func() {
			if a.reviving = false; err == nil {
				err = a.revive(names, states)
			}
			if err != nil {
				a.Log.Warn("fenced units not started again yet", "error", err)
			}
		})
		// Otherwise it counts as failed for as long as no fenced unit comes here.
		if err := a.Manager.Do(ctx, Request{Action: Action{Verb: ResetFailed, Unit: fence.Service}}); err != nil {
			a.Log.Debug("failed state of fenced units not reset", "error", err)
		}
	})
}

func (a *Agent) revive(names []unit.Name, states map[unit.Name]State) error {
	var stillRun []unit.Name
	for _, u := range names {
		m, s := a.units[u], states[u]
		e, ours := a.ledger.get(u)
		stopped := !running(s.Active) || s.Active == "deactivating"
		if !stopped {
			stillRun = append(stillRun, u)
		}
		if m == nil || !ours || !stopped {
			continue
		}
		if !a.Fence.Revives(u) { // it was granted, and has ended by itself
			a.presence.fence.saw(u, running(s.Active))
			continue
		}
		if e.Again == "" { // otherwise it has not run since an earlier stop
			a.Fence.NoteStopped(u)
		}
		// A missing assignment may still come: the watch lags, or the registry was restored.
		if m.want != nil && m.want.Target != registry.Target_LAUNCHED {
			continue
		}
		if !m.working {
			m.set(s)
		}
		e.Again = "it was stopped while the cluster was unreachable"
		a.dirty[u] = true
		if err := a.ledger.put(e); err != nil {
			return err
		}
	}
	defer a.presence.fence.report()
	return a.Fence.Settle(stillRun...)
}

// FenceDir is where in a Config's RunDir the files of its Fence are.
func FenceDir(runDir string) string { return filepath.Join(runDir, "fence") }
