package engine

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/reboot"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// reboots takes machines through their reboots, one after the other. Package reboot decides
// each step; reboots gathers its input, and turns the step into a change.
type reboots struct {
	log      *slog.Logger
	timing   Timing
	cluster  *placement.Cluster
	records  *records
	machines *machines
	// departure says what becomes of a unit on a machine that units are to leave.
	departure func(registry.MachineID, unit.Name) departure
	datasets  *datasets

	ordered map[registry.MachineID]bool // machines that are to be rebooted
	wanted  map[registry.MachineID]bool // machines that may be rebooted by themselves now
	due     time.Time                   // when to decide again at the latest; zero: when something changes
}

func newReboots(log *slog.Logger, timing Timing, cluster *placement.Cluster, records *records, machines *machines,
	departure func(registry.MachineID, unit.Name) departure) *reboots {
	return &reboots{
		log: log, timing: timing, cluster: cluster, records: records, machines: machines, departure: departure,
		ordered: map[registry.MachineID]bool{}, wanted: map[registry.MachineID]bool{},
	}
}

// noteWanted reads from a machine's record whether it wants a reboot now.
func (rb *reboots) noteWanted(m *machineEntry) { setMember(rb.wanted, m.id, m.rec.GetRebootsNow()) }

// pause is called when another engine decides: a time in the past would wake the loop without end.
func (rb *reboots) pause() { rb.due = time.Time{} }

// rebootEntry is what is known of a machine's reboot.
type rebootEntry struct {
	rec      *registry.Reboot // nil: no reboot is pending
	modified registry.Revision
	since    time.Time // since when it is seen in its phase; if it waits, since when its turn could come
}

// awaits says that the machine's turn is still to come.
func (r *rebootEntry) awaits() bool {
	return r.rec != nil && r.rec.Failed == "" && r.rec.Phase == registry.RebootPhase_REBOOT_WAITING
}

var rebootStates = map[registry.RebootPhase]string{
	registry.RebootPhase_REBOOT_LEAVING: "is to reboot: its units leave",
	registry.RebootPhase_REBOOT_DOWN:    "reboots",
	registry.RebootPhase_REBOOT_BACK:    "is back from its reboot",
}

// apply takes a machine's reboot record. news is false while the registry is first listed.
func (rb *reboots) apply(m *machineEntry, e registry.Event, news bool, now time.Time) {
	was := m.reboot.rec
	m.reboot.rec, m.reboot.modified = readEvent[registry.Reboot](rb.records, e), modified(e)
	setMember(rb.ordered, m.id, !e.Deleted)
	is := m.reboot.rec
	if is == nil || was != nil && was.Phase == is.Phase && was.Failed == is.Failed {
		return
	}
	m.reboot.since = now
	state := rebootStates[is.Phase]
	if is.Failed != "" {
		state = "was not rebooted as asked: " + is.Failed
	}
	if news && state != "" {
		rb.log.Info("machine's reboot", "machine", m.id, "hostname", m.name(), "state", state, registry.EventKey, registry.EventMachine)
	}
}

// guests are the units that are healthy on a machine, sorted.
func (rb *reboots) guests(m *machineEntry) []string {
	var well []string
	for name := range rb.cluster.Units(m.id) {
		if rb.machines.holdsOn(rb.records.unit(name), m.id, attained) {
			well = append(well, string(name))
		}
	}
	slices.Sort(well)
	return well
}

// decide returns what has to be written so that machines are rebooted one after the other.
func (rb *reboots) decide(now time.Time) []change {
	rb.due = time.Time{}
	if len(rb.ordered) == 0 {
		return rb.decideAutomatic(now)
	}
	var orders []*machineEntry
	for id := range rb.ordered {
		m := rb.machines.byID[id]
		if m == nil || !m.registered() || m.reboot.rec == nil { // removed, or not readable
			rec, _ := rb.records.Get(registry.RebootKey(id))
			c := change{machine: id, note: "reboot forgotten"}
			c.delete(rec.Key, rec.Modified)
			return []change{c}
		}
		orders = append(orders, m)
	}
	slices.SortFunc(orders, func(a, b *machineEntry) int {
		return cmp.Or(cmp.Compare(a.reboot.rec.OrderedUnixMs, b.reboot.rec.OrderedUnixMs),
			cmp.Compare(a.reboot.rec.Turn, b.reboot.rec.Turn), cmp.Compare(a.id, b.id))
	})
	all := make([]reboot.Machine, len(orders))
	for i, m := range orders {
		all[i] = rb.stateOf(m)
	}
	step := reboot.Next(all, rb.missing(), rb.timing.Reboot, now)
	if step.Machine != "" || !step.At.IsZero() {
		rb.due = now.Add(rb.timing.Retry) // in case something is missed
	}
	switch {
	case step.Machine != "":
		return []change{rb.changeFor(step, orders, now)}
	case step.Waits != "":
		return nil
	}
	return rb.decideAutomatic(now)
}

// decideAutomatic orders the reboot of a machine whose system wants one, in its window. The
// next such machine is chosen when this one is back, so that nobody waits for others'
// windows.
func (rb *reboots) decideAutomatic(now time.Time) []change {
	var next *machineEntry
	if len(rb.wanted) == 0 {
		return nil
	}
	fewest, missing := 0, rb.missing()
	for id := range rb.wanted {
		m := rb.machines.byID[id]
		if !m.registered() || !m.there() || !m.rec.GetTakesReboots() || m.reboot.rec != nil {
			continue
		}
		if (reboot.Machine{ID: id, Control: rb.isControl(id)}).Held(missing) != "" {
			continue
		}
		units := 0 // the fewer units it has, the fewer move twice
		for range rb.cluster.Units(id) {
			units++
		}
		if next == nil || cmp.Or(cmp.Compare(units, fewest), cmp.Compare(id, next.id)) < 0 {
			next, fewest = m, units
		}
	}
	if next == nil {
		return nil
	}
	c := change{machine: next.id, note: "reboot needed, and its window is open"}
	c.put(registry.RebootKey(next.id), &registry.Reboot{
		Incarnation: next.alive.GetIncarnation(), OrderedUnixMs: now.UnixMilli(), Who: "its window", ByItself: true,
	}, next.reboot.modified)
	return []change{c}
}

// missing are the machines that aren't there, or whose etcd member isn't.
func (rb *reboots) missing() []reboot.Missing {
	var missing []reboot.Missing
	for _, m := range rb.machines.byID {
		rec, _ := rb.records.Get(registry.MemberKey(m.id))
		member, _ := registry.Decode[registry.Member](rec) // nil without one
		sick := m.there() && registry.MemberDown(m.rec, member)
		if m.registered() && (!m.there() || sick) {
			missing = append(missing, reboot.Missing{ID: m.id, Name: m.name(), Control: rb.isControl(m.id), OnlyMember: sick})
		}
	}
	slices.SortFunc(missing, func(a, b reboot.Missing) int { return cmp.Compare(a.Name, b.Name) })
	return missing
}

func (rb *reboots) isControl(id registry.MachineID) bool {
	_, is := rb.records.Get(registry.MemberKey(id))
	return is
}

// stateOf returns the state of a machine that is to be rebooted.
func (rb *reboots) stateOf(m *machineEntry) reboot.Machine {
	rec := m.reboot.rec
	r := reboot.Machine{
		ID: m.id, Name: m.name(), Phase: rec.Phase, Since: m.reboot.since, Control: rb.isControl(m.id),
		Alive: m.there(), Back: m.living && m.alive.GetIncarnation() != rec.Incarnation,
		Failed: rec.Failed != "", Without: rec.Without, Closed: rec.ByItself && !rb.wanted[m.id],
	}
	switch {
	case r.Failed:
	case rec.Phase == registry.RebootPhase_REBOOT_LEAVING:
		rb.findLeaving(m, &r)
	case rec.Phase == registry.RebootPhase_REBOOT_BACK:
		for _, name := range rec.Guests {
			if u := rb.records.unit(unit.Name(name)); u != nil && !rb.isWell(u, m.id) {
				r.Unwell = append(r.Unwell, name)
			}
		}
	}
	return r
}

// isWell says whether a unit works again as it did before its machine was rebooted.
func (rb *reboots) isWell(u *unitEntry, id registry.MachineID) bool {
	if u.rec.GetTarget() != registry.Target_LAUNCHED || rb.cluster.IsOverlay(u.name) { // its members show whether it works
		return true
	}
	if is := rb.cluster.Unit(u.name); is.Wanted && is.Options.Global {
		return rb.machines.holdsOn(u, id, attained)
	}
	return rb.machines.reached(u)
}

// findLeaving finds out which units have yet to leave a machine. Those that no other
// machine takes stay, and stop with it.
func (rb *reboots) findLeaving(m *machineEntry, r *reboot.Machine) {
	var stay []unit.Name
	for name := range rb.cluster.Units(m.id) {
		switch rb.departure(m.id, name) {
		case staysPut:
			stay = append(stay, name)
		case leavesSoon:
			r.Leaving = append(r.Leaving, string(name))
		case keptAvailable:
			r.Needed, r.Final = rb.heldBy(name)
		}
	}
	r.Leaving = append(r.Leaving, rb.datasets.handingOver(m.id)...)
	slices.Sort(r.Leaving)
	slices.Sort(stay)
	if r.Needed == "" {
		r.Needed, r.Final = rb.cluster.Needed(stay)
	}
}

// heldBy says what keeps a unit where it is, and whether that won't change by itself.
func (rb *reboots) heldBy(name unit.Name) (why string, final bool) {
	refusals := rb.records.unit(name).pending.GetRefusals()
	if len(refusals) == 0 {
		return string(name) + " has to stay for now", false
	}
	return string(name) + " can't leave: " + refusals[0].Detail, refusals[0].Rule == placement.RuleTooFew
}

// changeFor is what is written for a step.
func (rb *reboots) changeFor(step reboot.Step, orders []*machineEntry, now time.Time) change {
	m := rb.machines.byID[step.Machine]
	c := change{machine: m.id, note: "reboot goes on"}
	if step.Done {
		for _, other := range orders { // now it may be their turn
			other.reboot.since = now
		}
		c.delete(registry.RebootKey(m.id), m.reboot.modified)
		return c
	}
	next := proto.CloneOf(m.reboot.rec)
	if next.Failed = step.Failed; step.Failed == "" {
		if next.Phase = step.To; step.To == registry.RebootPhase_REBOOT_LEAVING {
			next.Guests = rb.guests(m)
		}
		c.put(registry.RebootKey(m.id), next, m.reboot.modified)
		return c
	}
	for _, other := range orders { // it ends for them, too
		if other == m || !other.reboot.awaits() {
			continue
		}
		if c.delete(registry.RebootKey(other.id), other.reboot.modified); len(c.ops) == concludedMax {
			return c // the rest, and the failure itself, come next
		}
	}
	c.put(registry.RebootKey(m.id), next, m.reboot.modified)
	return c
}
