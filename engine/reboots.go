package engine

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/reboot"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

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

func (x *index) applyReboot(m *machineEntry, e registry.Event, now time.Time) {
	was := m.reboot.rec
	m.reboot.rec, m.reboot.modified = news[registry.Reboot](x, e), modified(e)
	setMember(x.reboots, m.id, !e.Deleted)
	is := m.reboot.rec
	if is == nil || was != nil && was.Phase == is.Phase && was.Failed == is.Failed {
		return
	}
	m.reboot.since = now
	state := rebootStates[is.Phase]
	if is.Failed != "" {
		state = "was not rebooted as asked: " + is.Failed
	}
	if x.listed && state != "" {
		x.log.Info("machine's reboot", "machine", m.id, "hostname", m.name(), "state", state, registry.EventKey, registry.EventMachine)
	}
}

// guests are the units that are healthy on a machine, sorted.
func (x *index) guests(m *machineEntry) []string {
	var well []string
	for name := range x.cluster.Units(m.id) {
		if x.holdsOn(x.recall(name), m.id, attained) {
			well = append(well, string(name))
		}
	}
	slices.Sort(well)
	return well
}

// rebootOn returns what has to be written so that machines are rebooted one after the other.
func (x *index) rebootOn(now time.Time) []change {
	x.rebootAt = time.Time{}
	if len(x.reboots) == 0 {
		return x.rebootByItself(now)
	}
	var orders []*machineEntry
	for id := range x.reboots {
		m := x.machines[id]
		if m == nil || !m.registered() || m.reboot.rec == nil { // removed, or not readable
			rec, _ := x.records.Get(registry.RebootKey(id))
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
		all[i] = x.toReboot(m)
	}
	step := reboot.Next(all, x.missing(), x.timing.Reboot, now)
	if step.Machine != "" || !step.At.IsZero() {
		x.rebootAt = now.Add(x.timing.Retry) // in case something is missed
	}
	switch {
	case step.Machine != "":
		return []change{x.rebootStep(step, orders, now)}
	case step.Waits != "":
		return nil
	}
	return x.rebootByItself(now)
}

// rebootByItself orders the reboot of a machine whose system wants one, in its window. The
// next such machine is chosen when this one is back, so that nobody waits for others'
// windows.
func (x *index) rebootByItself(now time.Time) []change {
	var next *machineEntry
	if len(x.wishes) == 0 {
		return nil
	}
	fewest, missing := 0, x.missing()
	for id := range x.wishes {
		m := x.machines[id]
		if !m.registered() || !m.there() || !m.rec.GetTakesReboots() || m.reboot.rec != nil {
			continue
		}
		if (reboot.Machine{ID: id, Control: x.isControl(id)}).Held(missing) != "" {
			continue
		}
		units := 0 // the fewer units it has, the fewer move twice
		for range x.cluster.Units(id) {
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
func (x *index) missing() []reboot.Missing {
	var missing []reboot.Missing
	for _, m := range x.machines {
		rec, _ := x.records.Get(registry.MemberKey(m.id))
		member, _ := registry.Decode[registry.Member](rec) // nil without one
		sick := m.there() && registry.MemberDown(m.rec, member)
		if m.registered() && (!m.there() || sick) {
			missing = append(missing, reboot.Missing{ID: m.id, Name: m.name(), Control: x.isControl(m.id), OnlyMember: sick})
		}
	}
	slices.SortFunc(missing, func(a, b reboot.Missing) int { return cmp.Compare(a.Name, b.Name) })
	return missing
}

func (m *machineEntry) there() bool { return m.living && m.away == nil }

func (x *index) isControl(id registry.MachineID) bool {
	_, is := x.records.Get(registry.MemberKey(id))
	return is
}

// toReboot returns the state of a machine that is to be rebooted.
func (x *index) toReboot(m *machineEntry) reboot.Machine {
	rec := m.reboot.rec
	r := reboot.Machine{
		ID: m.id, Name: m.name(), Phase: rec.Phase, Since: m.reboot.since, Control: x.isControl(m.id),
		Alive: m.there(), Back: m.living && m.alive.GetIncarnation() != rec.Incarnation,
		Failed: rec.Failed != "", Without: rec.Without, Closed: rec.ByItself && !x.wishes[m.id],
	}
	switch {
	case r.Failed:
	case rec.Phase == registry.RebootPhase_REBOOT_LEAVING:
		x.lookAtLeaving(m, &r)
	case rec.Phase == registry.RebootPhase_REBOOT_BACK:
		for _, name := range rec.Guests {
			if u := x.recall(unit.Name(name)); u != nil && !x.isWell(u, m.id) {
				r.Unwell = append(r.Unwell, name)
			}
		}
	}
	return r
}

// isWell says whether a unit works again as it did before its machine was rebooted.
func (x *index) isWell(u *unitEntry, id registry.MachineID) bool {
	if u.rec.GetTarget() != registry.Target_LAUNCHED {
		return true
	}
	if x.globals[u.name] {
		return x.holdsOn(u, id, attained)
	}
	return x.reached(u)
}

// lookAtLeaving finds out which units have yet to leave a machine. Those that no other
// machine takes stay, and stop with it.
func (x *index) lookAtLeaving(m *machineEntry, r *reboot.Machine) {
	var stay []unit.Name
	for name := range x.cluster.Units(m.id) {
		switch {
		case x.recall(name).finished(): // nothing of it runs, or will
		case x.isLent(x.recall(name)): // it goes or stays with the units that name it
		case x.globals[name], x.trouble[name] != "":
			stay = append(stay, name)
		case x.dirty[name] || !x.unplaced[name] || x.leaves(m.id, name):
			r.Leaving = append(r.Leaving, string(name))
		case x.isHeld(name):
			r.Needed, r.Final = x.heldBy(name)
		default:
			stay = append(stay, name)
		}
	}
	slices.Sort(r.Leaving)
	slices.Sort(stay)
	if r.Needed == "" {
		r.Needed, r.Final = x.cluster.Needed(stay)
	}
}

func (x *index) leaves(id registry.MachineID, name unit.Name) bool {
	return x.cluster.Places(name)[id].Leaving
}

// isHeld says that MinAvailable= keeps a unit where it is.
func (x *index) isHeld(name unit.Name) bool {
	template, _ := name.Template()
	return x.kept[template][name]
}

// heldBy says what keeps a unit where it is, and whether that won't change by itself.
func (x *index) heldBy(name unit.Name) (why string, final bool) {
	refusals := x.recall(name).pending.GetRefusals()
	if len(refusals) == 0 {
		return string(name) + " has to stay for now", false
	}
	return string(name) + " can't leave: " + refusals[0].Detail, refusals[0].Rule == placement.RuleTooFew
}

// rebootStep is what is written for a step.
func (x *index) rebootStep(step reboot.Step, orders []*machineEntry, now time.Time) change {
	m := x.machines[step.Machine]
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
			next.Guests = x.guests(m)
		}
		c.put(registry.RebootKey(m.id), next, m.reboot.modified)
		return c
	}
	for _, other := range orders { // it ends for them, too
		if other == m || !other.reboot.awaits() {
			continue
		}
		if c.delete(registry.RebootKey(other.id), other.reboot.modified); len(c.ops) == concludedMost {
			return c // the rest, and the failure itself, come next
		}
	}
	c.put(registry.RebootKey(m.id), next, m.reboot.modified)
	return c
}
