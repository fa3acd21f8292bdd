package agent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// withdrawMax is how long a stop waits for callers to turn away from its units.
const withdrawMax = 2 * time.Second

// withdrawal takes units out of service for one task, or for a reboot. It is kept in memory
// only: the next agent reports the units as they are, and withdraws again what is still to stop.
type withdrawal struct {
	along []unit.Name // the units that stop with the task's own
	sent  bool        // the service manager was told to stop them
}

// routing is what decides whether a unit gets calls through a [hook.Router] or [hook.Exposer].
type routing struct {
	reported    *registry.Observed // its last report; nil: it had no route
	withdrawals []*withdrawal      // of its present run
}

// reportRoute adds a unit's route to its report, and says whether that changes anything for callers.
func (a *Agent) reportRoute(u unit.Name, m *managed, o *registry.Observed) (changed bool) {
	was := m.routing.reported
	runs := running(m.state.Active) && running(o.Active)
	wakes := o.Active != "" && wakers{a}.wakes(u)
	routed := runs || wakes
	var route hook.Route
	if routed {
		run := hook.Run{Started: m.state.MainStart, Starting: o.Active == "activating", Wakes: wakes, Asleep: !runs}
		if m.want != nil && m.want.File == m.hash {
			run.IsAssigned = true
			run.ClosesPorts = m.want.ClosesPorts
			run.GuardedPorts = m.want.GuardedPorts
		}
		route, routed = a.hooks.Route(u, run)
	}
	// A stop goes on after the program's exit, until its closed sockets have sent their data. Without
	// the addresses in the report, callers' machines would reset these connections.
	isFlushing := o.Active == "deactivating" && len(route.Addresses) == 0 && len(was.GetAddresses()) > 0
	if isFlushing {
		route.Addresses, routed = was.Addresses, true
	}
	if !routed {
		graces{a}.reportHealth(u, m, o, hook.Route{})
		if was != nil {
			hook.Each(a.hooks, func(e hook.Exposer) { e.Ended(u) })
			a.routed.Add(-1)
		}
		m.routing = routing{}
		return was != nil
	}
	graces{a}.reportHealth(u, m, o, route)
	o.Addresses, o.Backend, o.Withdrawn = route.Addresses, route.Backend, len(m.routing.withdrawals) > 0
	o.HostName = route.HostName
	m.routing.reported = o
	if was == nil {
		a.routed.Add(1)
		return true
	}
	moved := was.HostName != o.HostName || !maps.Equal(was.Addresses, o.Addresses) || !proto.Equal(was.Backend, o.Backend)
	changedState := was.Active != o.Active || was.Health != o.Health || was.Withdrawn != o.Withdrawn
	return moved || changedState
}

// withdrawFirst makes a Stop or Restart withdraw its unit, those that stop with it, and their pods.
func (a *Agent) withdrawFirst(ctx context.Context, w *withdrawal, r *Request) {
	if a.routed.Load() == 0 {
		return // finding the dependents takes several calls to systemd
	}
	u, next := r.Unit, r.Dependents
	r.Withdraw = func(along []unit.Name) error {
		if r.Desired.Target == registry.Target_GONE {
			a.withdraw(ctx, w, func(other unit.Name) bool { return isLeavingFrontEnd(a.units[other], a.units[u]) })
		}
		stopping := append([]unit.Name{u}, along...)
		others := a.withdraw(ctx, w, func(other unit.Name) bool {
			answersFor := func(stops unit.Name) bool {
				return stops == other || stops == wakers{a}.wakerOf(other) || podsOf(a).servesInPod(stops, other)
			}
			return slices.ContainsFunc(stopping, answersFor)
		})
		w.along = append(w.along, slices.DeleteFunc(others, func(other unit.Name) bool { return other == u })...)
		return ctx.Err()
	}
	r.Dependents = func(along []unit.Name) (err error) {
		if next != nil {
			err = next(along)
		}
		w.sent = w.sent || err == nil
		return err
	}
}

// isLeavingFrontEnd says that a unit is leaving the machine, and that its last requests from the ingress
// may need another unit. The units of a replicated group all leave at once, a database among them.
func isLeavingFrontEnd(front, called *managed) bool {
	isLeaving := front.want != nil && front.want.Target == registry.Target_GONE
	isExposed := front.routing.reported.GetBackend() != nil
	if front == called || called == nil {
		return false
	}
	for network := range called.routing.reported.GetAddresses() {
		if front.routing.reported.GetAddresses()[network] != "" {
			return isLeaving && isExposed
		}
	}
	return false
}

// withdrawAll withdraws all units, until undo is called.
func (a *Agent) withdrawAll(ctx context.Context) (undo func()) {
	w := &withdrawal{}
	a.withdraw(ctx, w, func(unit.Name) bool { return true })
	return sync.OnceFunc(func() { a.post(ctx, func() { a.endWithdrawal(w) }) })
}

// withdraw reports the chosen units as withdrawn if they get calls, waits for their callers, and
// returns these units. The loop goes on meanwhile, and so does fencing.
func (a *Agent) withdraw(ctx context.Context, w *withdrawal, chosen func(unit.Name) bool) []unit.Name {
	var units []unit.Name
	marked := a.call(ctx, func() {
		for u, m := range a.units {
			if ctx.Err() == nil && m.routing.reported != nil && chosen(u) {
				m.routing.withdrawals, units = append(m.routing.withdrawals, w), append(units, u)
				a.publish(u, m)
			}
		}
	})
	if !marked {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, withdrawMax)
	defer cancel()
	var all sync.WaitGroup
	for _, u := range units {
		hook.Each(a.hooks, func(r hook.Router) {
			all.Go(func() {
				if late := r.AwaitWithdrawn(waiting, u); len(late) > 0 && ctx.Err() == nil {
					a.Log.Warn("unit stops although some machines may still send calls to it", "unit", u, "late", late, "waited", withdrawMax)
				}
			})
		})
		hook.Each(a.hooks, func(e hook.Exposer) { all.Go(func() { e.Drain(ctx, u) }) })
	}
	all.Wait()
	return units
}

// endWithdrawal is called when the state of the units is known again: each has stopped, is in a
// new run, or was not stopped after all.
func (a *Agent) endWithdrawal(w *withdrawal) {
	if a.routed.Load() == 0 {
		return
	}
	for u, m := range a.units {
		if slices.Contains(m.routing.withdrawals, w) {
			m.routing.withdrawals = slices.DeleteFunc(m.routing.withdrawals, func(other *withdrawal) bool { return other == w })
			a.publish(u, m)
		}
	}
}

// settleWithdrawals makes the reports that stand while no agent runs. A unit that this agent did
// not get to stop is in service again, and none is on a machine that shuts down.
func (a *Agent) settleWithdrawals(shutdown bool) {
	for u, m := range a.units {
		if m.routing.reported == nil {
			continue
		}
		m.routing.withdrawals = slices.DeleteFunc(m.routing.withdrawals, func(w *withdrawal) bool { return !w.sent })
		if shutdown {
			m.routing.withdrawals = []*withdrawal{{}}
		}
		a.publish(u, m)
	}
}
