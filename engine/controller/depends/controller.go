package depends

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
)

// Controller decides when the services of compose files may start.
type Controller struct {
	*state.State
	volumes Volumes

	now     time.Time                        // of the leader's pass; zero: it doesn't lead
	waiting map[unit.Name]map[unit.Name]bool // by the unit that they wait for
	boots   map[registry.MachineID]boot
	due     map[unit.Name]time.Time // when a report that a unit has doubted can be believed
}

// boot is when this leader first held a unit back in an incarnation of a machine.
type boot struct {
	incarnation string
	seen        time.Time
}

// New returns the controller for a state that has no records yet.
func New(s *state.State, volumes Volumes) *Controller {
	return &Controller{
		State: s, volumes: volumes, waiting: map[unit.Name]map[unit.Name]bool{},
		boots: map[registry.MachineID]boot{}, due: map[unit.Name]time.Time{},
	}
}

// Attach implements [controller.Controller].
func (ds *Controller) Attach(h *controller.Hooks) {
	h.UnitSynced.Add(ds.markWaiting)
	h.BeginPass.Add(ds.beginPass)
	h.Pause.Add(ds.pause)
	h.Deadline.Add(ds.deadline)
}

func (ds *Controller) markWaiting(u *state.Unit, _ *placement.Unit) {
	for name := range ds.waiting[u.Name] {
		ds.Queue.Mark(name)
	}
	delete(ds.waiting, u.Name)
}

func (ds *Controller) beginPass(now time.Time) {
	ds.now = now
	for name, at := range ds.due {
		if !now.Before(at) {
			ds.Queue.Mark(name)
			delete(ds.due, name)
		}
	}
}

func (ds *Controller) pause() {
	ds.now = time.Time{}
	clear(ds.boots)
}

func (ds *Controller) deadline() (next time.Time) {
	if ds.now.IsZero() {
		return next
	}
	for _, at := range ds.due {
		next = state.Earlier(next, at)
	}
	return next
}

// NoteCheck records that a service is healthy for the first time. From then on, a version that is
// unhealthy is rolled back.
func (ds *Controller) NoteCheck(u *state.Unit) state.Change {
	c := state.Change{Unit: u.Name, Note: "health check has passed"}
	if u.Record.GetCheckPassed() || u.Record.GetTarget() != registry.Target_LAUNCHED {
		return c
	}
	for id, o := range u.Observed.All() {
		if o.GetHealth() == "healthy" && u.Assigned.At(id).Live() && ds.Files.ServiceOf(u).Exists() {
			next := proto.CloneOf(u.Record)
			next.CheckPassed = true
			c.Put(registry.UnitKey(u.Name), next, u.Modified)
			break
		}
	}
	return c
}

// OrderOn returns the start order for a unit's next assignment; nil if it needs none.
func (ds *Controller) OrderOn(u *state.Unit, id registry.MachineID, want *registry.Assignment) *registry.StartOrder {
	s := ds.Files.ServiceOf(u)
	if len(s.After) == 0 || want.Target != registry.Target_LAUNCHED {
		return nil
	}
	has, incarnation := u.Assigned.At(id).GetOrder(), ds.Machines.Entry(id).Alive.GetIncarnation()
	if has != nil && (incarnation == "" || has.ClearedFor == incarnation) {
		return has
	}
	begun := ds.Machines.HoldsOn(u, id, func(a *registry.Assignment, o *registry.Observed) bool {
		return a.Target == registry.Target_LAUNCHED && o.Reason == ""
	})
	var order *registry.StartOrder
	for _, name := range s.After {
		first := ds.Records.Unit(name)
		other := ds.Files.ServiceOf(first)
		if !other.Exists() || other.Name == s.Name {
			continue
		}
		if order = (&registry.StartOrder{ClearedFor: incarnation}); begun {
			break
		}
		if waits, failure := ds.awaits(u, id, first, conditionOf(s, other, first.Record.CheckPassed)); waits {
			if ds.waiting[name] == nil {
				ds.waiting[name] = map[unit.Name]bool{}
			}
			ds.waiting[name][u.Name] = true
			return &registry.StartOrder{ClearedFor: has.GetClearedFor(), Awaited: string(name), Failure: failure}
		}
	}
	return order
}

func conditionOf(s, dependency composed.Service, checkPassed bool) condition {
	switch {
	case !s.AwaitsHealthOf(dependency):
		return started
	case dependency.MustBeHealthy:
		return healthy
	case !checkPassed: // it may have no check
		return started
	}
	return checked
}

// awaits says whether u has to wait on a machine for another unit. One copy of that is enough.
func (ds *Controller) awaits(u *state.Unit, on registry.MachineID, first *state.Unit, c condition) (waits bool, failure string) {
	if first.Record.Target != registry.Target_LAUNCHED || first.Finished() {
		return false, ""
	}
	if first.Pending != nil && len(first.Assigned) == 0 && ds.Files.ServiceOf(first).Optional {
		return false, ""
	}
	// A failover must not take minutes for a mere order of starts. After a reboot, the other machine may follow.
	onlyOrders, isNewHere := c == started && !ds.Files.IsJob(first), u.Assigned.At(on).GetOrder().GetClearedFor() == ""
	if onlyOrders && isNewHere && ds.Cluster.IsDataLost(first.Name) {
		return false, ""
	}
	if isNewHere && ds.cannotCome(first, map[unit.Name]bool{}) {
		return false, ""
	}
	for id, a := range first.Assigned.All() {
		o := first.Observed.At(id)
		if a.GetTarget() != registry.Target_LAUNCHED || !a.Live() {
			continue
		}
		isBelieved := ds.Machines.IsCurrent(id, o) && (id == on || !ds.doubts(u, on, id, o))
		if !isBelieved && !state.RunsOnGrant(ds.Records, id, first.Name, o.Observed) {
			continue
		}
		if waits, failure = c.judge(a.Assignment, o.Observed, ds.Files.IsJob(first)); !waits {
			return false, ""
		}
	}
	return true, failure
}

// doubts says that a report may be from a machine that lost its power together with that of u. Its
// lease outlives it, and begins anew when the registry starts.
func (ds *Controller) doubts(u *state.Unit, on, reporter registry.MachineID, o state.Observation) bool {
	rebooted := u.Assigned.At(on).GetOrder().GetClearedFor() != ""
	if alive, _ := ds.Records.Get(registry.AliveKey(on)); !rebooted || o.Modified > alive.Modified {
		return false
	}
	b, incarnation := ds.boots[on], ds.Machines.Entry(on).Alive.GetIncarnation()
	if b.incarnation != incarnation || b.seen.IsZero() {
		b = boot{incarnation, ds.now}
		ds.boots[on] = b
	}
	// The promise is a multiple of the machine's lease time.
	sure := b.seen.Add(cmp.Or(ds.Machines.Entry(reporter).Promise.Within, ds.Timing.Grace))
	if !ds.now.Before(sure) {
		return false
	}
	ds.due[u.Name] = state.Earlier(ds.due[u.Name], sure)
	return true
}
