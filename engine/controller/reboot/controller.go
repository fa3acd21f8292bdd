package reboot

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/controller/reboot/sequence"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"google.golang.org/protobuf/proto"
)

// Controller takes machines through their reboots, one after the other. Package sequence decides
// each step; the controller gathers its input, and turns the step into a change.
type Controller struct {
	*state.State
	followers Followers
	volumes   Volumes

	ordered map[registry.MachineID]bool // machines that are to be rebooted
	wanted  map[registry.MachineID]bool // machines that may be rebooted by themselves now
	due     time.Time                   // when to decide again at the latest; zero: when something changes
	told    []string                    // the reasons to wait that the present phase has logged
}

// Followers knows the units that are on a machine only for the sake of others.
type Followers interface {
	IsFollower(*state.Unit) bool
}

// Volumes knows the data that is on its way to another machine.
type Volumes interface {
	Moving(unit.Name) bool
	HandingOver(registry.MachineID) []string
	BeforeReboot(registry.MachineID) string
	AfterReboot(registry.MachineID) string
	StandsBy(registry.MachineID, unit.Name) bool
}

// New returns the controller for a state that has no records yet.
func New(s *state.State, followers Followers, volumes Volumes) *Controller {
	return &Controller{
		State: s, followers: followers, volumes: volumes,
		ordered: map[registry.MachineID]bool{}, wanted: map[registry.MachineID]bool{},
	}
}

// Attach implements [controller.Controller].
func (rb *Controller) Attach(h *controller.Hooks) {
	h.MachineEvent.Add(rb.apply)
	h.Pause.Add(rb.pause)
	h.Deadline.Add(func() time.Time { return rb.due })
}

// pause is called when another engine decides: a time in the past would wake the loop without end.
func (rb *Controller) pause() { rb.due = time.Time{} }

var rebootStates = map[registry.RebootPhase]string{
	registry.RebootPhase_REBOOT_LEAVING: "is to reboot: its units leave",
	registry.RebootPhase_REBOOT_DOWN:    "reboots",
	registry.RebootPhase_REBOOT_BACK:    "is back from its reboot",
}

// apply takes any record of a machine. It notes whether the machine wants a reboot, and how far its reboot is.
func (rb *Controller) apply(m *state.Machine, e registry.Event, now time.Time) {
	state.SetMember(rb.wanted, m.ID, m.Record.GetRebootsNow())
	if e.Key != registry.RebootKey(m.ID) {
		return
	}
	was := m.Reboot.Record
	m.Reboot.Record, m.Reboot.Modified = state.ReadEvent[registry.Reboot](rb.Records, e), state.Modified(e)
	state.SetMember(rb.ordered, m.ID, !e.Deleted)
	is := m.Reboot.Record
	if is == nil || was != nil && was.Phase == is.Phase && was.Failed == is.Failed {
		return
	}
	m.Reboot.Since, rb.told = now, nil
	state := rebootStates[is.Phase]
	if is.Failed != "" {
		state = "was not rebooted as asked: " + is.Failed
	}
	if rb.Listed && state != "" {
		rb.log(m, state)
	}
}

// guests are the units that are healthy on a machine, sorted.
func (rb *Controller) guests(m *state.Machine) []string {
	var well []string
	for name := range rb.Cluster.Units(m.ID) {
		if rb.Machines.HoldsOn(rb.Records.Unit(name), m.ID, state.Attained) {
			well = append(well, string(name))
		}
	}
	slices.Sort(well)
	return well
}

// Decide returns what has to be written so that machines are rebooted one after the other.
func (rb *Controller) Decide(now time.Time) []state.Change {
	rb.due = time.Time{}
	if len(rb.ordered) == 0 {
		return rb.decideAutomatic(now)
	}
	var orders []*state.Machine
	for id := range rb.ordered {
		m := rb.Machines.ByID[id]
		if m == nil || !m.Registered() || m.Reboot.Record == nil { // removed, or not readable
			rec, _ := rb.Records.Get(registry.RebootKey(id))
			c := state.Change{Machine: id, Note: "reboot forgotten"}
			c.Delete(rec.Key, rec.Modified)
			return []state.Change{c}
		}
		orders = append(orders, m)
	}
	slices.SortFunc(orders, func(a, b *state.Machine) int {
		return cmp.Or(cmp.Compare(a.Reboot.Record.OrderedUnixMs, b.Reboot.Record.OrderedUnixMs),
			cmp.Compare(a.Reboot.Record.Turn, b.Reboot.Record.Turn), cmp.Compare(a.ID, b.ID))
	})
	all := make([]sequence.Machine, len(orders))
	for i, m := range orders {
		all[i] = rb.stateOf(m)
		rb.tell(m, all[i].Data)
	}
	step := sequence.Next(all, rb.missing(), rb.Timing.Reboot, now)
	if step.Machine != "" || !step.At.IsZero() {
		rb.due = now.Add(rb.Timing.Retry) // in case something is missed
	}
	switch {
	case step.Machine != "":
		return []state.Change{rb.changeFor(step, orders, now)}
	case step.Waits != "":
		return nil
	}
	return rb.decideAutomatic(now)
}

// toldMax bounds the events of one phase, since an error's text may differ with each attempt.
const toldMax = 10

// tell logs a reason to wait, once.
func (rb *Controller) tell(m *state.Machine, why string) {
	if why != "" && len(rb.told) < toldMax && !slices.Contains(rb.told, why) {
		rb.told = append(rb.told, why)
		rb.log(m, "waits in its reboot: "+why)
	}
}

func (rb *Controller) log(m *state.Machine, state string) {
	rb.Log.Info("machine's reboot", "machine", m.ID, "hostname", m.Name(), "state", state, registry.EventKey, registry.EventMachine)
}

// decideAutomatic orders the reboot of a machine whose system wants one, in its window. The
// next such machine is chosen when this one is back, so that nobody waits for others'
// windows.
func (rb *Controller) decideAutomatic(now time.Time) []state.Change {
	var next *state.Machine
	if len(rb.wanted) == 0 {
		return nil
	}
	fewest, missing := 0, rb.missing()
	for id := range rb.wanted {
		m := rb.Machines.ByID[id]
		canReboot := m.Registered() && m.There() && m.Record != nil
		if !canReboot || m.Reboot.Record != nil {
			continue
		}
		if (sequence.Machine{ID: id, Control: rb.isControl(id)}).Held(missing) != "" {
			continue
		}
		units := 0 // the fewer units it has, the fewer move twice
		for range rb.Cluster.Units(id) {
			units++
		}
		if next == nil || cmp.Or(cmp.Compare(units, fewest), cmp.Compare(id, next.ID)) < 0 {
			next, fewest = m, units
		}
	}
	if next == nil {
		return nil
	}
	c := state.Change{Machine: next.ID, Note: "reboot needed, and its window is open"}
	c.Put(registry.RebootKey(next.ID), &registry.Reboot{
		Incarnation: next.Alive.GetIncarnation(), OrderedUnixMs: now.UnixMilli(), Who: "its window", ByItself: true,
	}, next.Reboot.Modified)
	return []state.Change{c}
}

// missing are the machines that aren't there, or whose etcd member isn't.
func (rb *Controller) missing() []sequence.Missing {
	var missing []sequence.Missing
	for _, m := range rb.Machines.ByID {
		rec, _ := rb.Records.Get(registry.MemberKey(m.ID))
		member, _ := registry.Decode[registry.Member](rec) // nil without one
		sick := m.There() && registry.MemberDown(m.Record, member)
		if m.Registered() && (!m.There() || sick) {
			missing = append(missing, sequence.Missing{ID: m.ID, Name: m.Name(), Control: rb.isControl(m.ID), OnlyMember: sick})
		}
	}
	slices.SortFunc(missing, func(a, b sequence.Missing) int { return cmp.Compare(a.Name, b.Name) })
	return missing
}

func (rb *Controller) isControl(id registry.MachineID) bool {
	_, is := rb.Records.Get(registry.MemberKey(id))
	return is
}

// stateOf returns the state of a machine that is to be rebooted.
func (rb *Controller) stateOf(m *state.Machine) sequence.Machine {
	rec := m.Reboot.Record
	r := sequence.Machine{
		ID: m.ID, Name: m.Name(), Phase: rec.Phase, Since: m.Reboot.Since, Control: rb.isControl(m.ID),
		Alive: m.There(), Back: m.Living && m.Alive.GetIncarnation() != rec.Incarnation,
		Failed: rec.Failed != "", Without: rec.Without, Closed: rec.ByItself && !rb.wanted[m.ID],
	}
	switch {
	case r.Failed:
	case rec.Phase == registry.RebootPhase_REBOOT_LEAVING:
		rb.findLeaving(m, &r)
		r.Data = cmp.Or(rb.volumes.BeforeReboot(m.ID), rb.stillStarting(m))
	case rec.Phase == registry.RebootPhase_REBOOT_BACK:
		r.Data = rb.volumes.AfterReboot(m.ID)
		for _, name := range rec.Guests {
			if u := rb.Records.Unit(unit.Name(name)); u != nil && !rb.isWell(u, m.ID) {
				r.Unwell = append(r.Unwell, name)
			}
		}
	}
	return r
}

// stillStarting names a unit that has left with its volume, and does not work yet. If it never does,
// the machine's copy is its way back.
func (rb *Controller) stillStarting(m *state.Machine) string {
	hasArrived := func(name unit.Name, to registry.MachineID) bool {
		a := rb.Records.Unit(name).Assigned.At(to)
		return a.Live() && a.Carry == nil
	}
	if dir := rb.Cluster.AwaitedDirectory(m.ID, hasArrived); dir != "" {
		return dir + " has not reached its unit's new machine yet"
	}
	for _, name := range m.Reboot.Record.Guests {
		if u := rb.Records.Unit(unit.Name(name)); u != nil && rb.volumes.StandsBy(m.ID, u.Name) && !rb.isWell(u, m.ID) {
			return name + " is not healthy on its volume's new primary yet"
		}
	}
	return ""
}

// isWell says whether a unit works again as it did before its machine was rebooted.
func (rb *Controller) isWell(u *state.Unit, id registry.MachineID) bool {
	if u.Record.GetTarget() != registry.Target_LAUNCHED || rb.Cluster.IsOverlay(u.Name) { // its members show whether it works
		return true
	}
	works := func(a *registry.Assignment, o *registry.Observed) bool {
		return state.Attained(a, o) && (!o.Serves() || o.State() == registry.InstanceHealthy)
	}
	if is := rb.Cluster.Unit(u.Name); is.Wanted && is.Options.Global {
		return rb.Machines.HoldsOn(u, id, works)
	}
	return u.Finished() && u.Record.Failure == "" || rb.Machines.HoldsAnywhere(u, works)
}

// findLeaving finds out which units have yet to leave a machine. Those that no other
// machine takes stay, and stop with it.
func (rb *Controller) findLeaving(m *state.Machine, r *sequence.Machine) {
	var stay []unit.Name
	for name := range rb.Cluster.Units(m.ID) {
		switch rb.DepartureOf(m.ID, name) {
		case StaysPut:
			stay = append(stay, name)
		case LeavesSoon:
			r.Leaving = append(r.Leaving, string(name))
		case KeptAvailable:
			r.Needed, r.Final = rb.heldBy(name)
		}
	}
	r.Leaving = append(r.Leaving, rb.volumes.HandingOver(m.ID)...)
	slices.Sort(r.Leaving)
	slices.Sort(stay)
	if r.Needed == "" {
		r.Needed, r.Final = rb.Cluster.Needed(stay)
	}
}

// heldBy says what keeps a unit where it is, and whether that won't change by itself.
func (rb *Controller) heldBy(name unit.Name) (why string, final bool) {
	refusals := rb.Records.Unit(name).Pending.GetRefusals()
	if len(refusals) == 0 {
		return string(name) + " has to stay for now", false
	}
	return string(name) + " can't leave: " + refusals[0].Detail, refusals[0].Rule == placement.RuleTooFew
}

// changeFor is what is written for a step.
func (rb *Controller) changeFor(step sequence.Step, orders []*state.Machine, now time.Time) state.Change {
	m := rb.Machines.ByID[step.Machine]
	c := state.Change{Machine: m.ID, Note: "reboot goes on"}
	if step.Done {
		for _, other := range orders { // now it may be their turn
			other.Reboot.Since = now
		}
		c.Delete(registry.RebootKey(m.ID), m.Reboot.Modified)
		return c
	}
	next := proto.CloneOf(m.Reboot.Record)
	if next.Failed = step.Failed; step.Failed == "" {
		if next.Phase = step.To; step.To == registry.RebootPhase_REBOOT_LEAVING {
			next.Guests = rb.guests(m)
		}
		c.Put(registry.RebootKey(m.ID), next, m.Reboot.Modified)
		return c
	}
	for _, other := range orders { // it ends for them, too
		if other == m || !other.Reboot.Awaits() {
			continue
		}
		if c.Delete(registry.RebootKey(other.ID), other.Reboot.Modified); len(c.Ops) == state.RecordsMax {
			return c // the rest, and the failure itself, come next
		}
	}
	c.Put(registry.RebootKey(m.ID), next, m.Reboot.Modified)
	return c
}

// Departure is what becomes of a unit on a machine that units are to leave.
type Departure int

const (
	Unconcerned   Departure = iota // nothing of it runs, or it follows other units
	StaysPut                       // no other machine takes it
	LeavesSoon                     // it is leaving, or has yet to be decided
	KeptAvailable                  // it stays so that enough instances serve
)

// DepartureOf says what becomes of a unit when its machine is rebooted.
func (rb *Controller) DepartureOf(id registry.MachineID, name unit.Name) Departure {
	switch u := rb.Records.Unit(name); {
	case u.Finished(), rb.followers.IsFollower(u):
		return Unconcerned
	case rb.Queue.Globals[name], rb.Records.Trouble[name] != "":
		return StaysPut
	case rb.Queue.Dirty[name] || !rb.Queue.Unplaced[name] || rb.Cluster.Places(name)[id].Leaving || rb.volumes.Moving(name):
		return LeavesSoon
	case rb.Queue.Kept.Siblings(name)[name], rb.Queue.KeptLast[name]:
		return KeptAvailable
	}
	return StaysPut
}
