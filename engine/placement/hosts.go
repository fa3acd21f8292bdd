package placement

import (
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// The rules that keep a unit off machines without its paths and devices. A path with data that
// one machine alone has is a matter of RuleData.
const (
	RuleHostPath = "host-path"
	RuleDevice   = "device"
)

// hosts are the machines on which a unit finds one of its subjects, and what the others lack.
type hosts struct {
	subject string
	on      *set // nil: any machine; it is not to be changed
	lack    hostLack
	known   *set     // the machines that the refusal names
	home    *machine // of lacksData
}

// hostLack is why machines are refused.
type hostLack int

const (
	lacksDevice  hostLack = iota
	lacksPath             // or its content
	lacksData             // one machine has it
	lacksAnswers          // some machines may have it
)

func (h hosts) admit(m *machine) bool { return h.on == nil || h.on.has(m.slot) }

// staysWith says whether a unit stays on the machine where it has used a path.
func (u *member) staysWith(path string) bool { return u.class.options.StaysWith(u.name, path) }

// hostsOf decides where a unit may go for the sake of one of its subjects.
func (c *Cluster) hostsOf(u *member, subject string) hosts {
	p := c.probed(subject)
	isDevice := slices.Contains(u.class.devices, subject)
	switch {
	case isDevice && p == nil:
		return hosts{}
	case isDevice:
		return hosts{subject: subject, on: &p.present, lack: lacksDevice, known: &p.present}
	case p == nil:
		p = &probe{}
	}
	if !unit.HoldsData(subject) {
		if p.present.n > 0 {
			return hosts{subject: subject, on: &p.present, lack: lacksPath, known: &p.present}
		}
		return hosts{subject: subject, on: &c.registered, lack: lacksPath}
	}
	h := c.dataHosts(u, subject, p)
	m := c.chosenFor(u)
	if m != nil && !h.admit(m) && c.mayBeChosen(u, subject, p, m) {
		on := h.on.clone()
		on.add(m.slot)
		h.on = &on
	}
	return h
}

// dataHosts is hostsOf for a path with data. The first of these that exists counts: the machine
// where the path was used, those where it has content, those where other units are about to
// fill it, those of the paths inside and above it, those with an empty directory, any.
func (c *Cluster) dataHosts(u *member, path string, p *probe) hosts {
	among := func(on *set) hosts {
		h := hosts{subject: path, on: on, lack: lacksPath, known: on}
		if on.n == 1 {
			h.lack, h.home = lacksData, c.bySlot[on.first()]
		}
		return h
	}
	if used := c.usedOn(u, path, p); used.n > 0 {
		return among(used)
	}
	nested := c.nestedOn(u, path)
	if p.present.n > 0 {
		if nested.within(&p.present); nested.n > 0 && u.staysWith(path) {
			return among(nested)
		}
		return among(&p.present)
	}
	others := c.othersOn(u, path)
	switch {
	case others.n > 0 && (u.staysWith(path) || p.empty.n == 0):
		return among(others)
	case nested.n > 0 && (u.staysWith(path) || p.empty.n == 0):
		return among(nested)
	case p.unknown.n > 0:
		return hosts{subject: path, on: &set{}, lack: lacksAnswers, known: &p.unknown}
	case p.empty.n > 0:
		return hosts{subject: path, on: &p.empty, lack: lacksPath, known: &p.empty}
	}
	return hosts{subject: path, on: &c.registered, lack: lacksPath}
}

// usedOn returns the machines that hold a unit because it, or another unit, has used a path there.
func (c *Cluster) usedOn(u *member, path string, p *probe) *set {
	var on set
	if v := c.directoryOf(u, path, nil); !u.staysWith(path) || v != nil && v.OnNetwork {
		return &on
	}
	if on = c.ownUse(u, path, p); on.n > 0 {
		return &on
	}
	for _, v := range c.current(path) {
		if !c.wasMoved(v, p) {
			on.add(c.machines[v.on].slot)
		}
	}
	return &on
}

// ownUse is usedOn without other units. A unit's place counts before its machine has reported
// anything, unless the path is new to the unit.
func (c *Cluster) ownUse(u *member, path string, p *probe) (on set) {
	for _, m := range u.placed(nil) {
		if m.registered && (!u.changed || c.volumes.users[u.name][c.volumes.on[path][m.ID]]) {
			on.add(m.slot)
		}
	}
	if v := c.latest(path, maps.Keys(c.volumes.users[u.name])); on.n == 0 && v != nil && !c.wasMoved(v, p) {
		on.add(c.machines[v.on].slot)
	}
	return on
}

// wasMoved says that a machine reports no content in a path now, although its disk is there, and that
// another machine does.
func (c *Cluster) wasMoved(v *volume, p *probe) bool {
	m := c.machines[v.on]
	hasAnswered := m.State == Ready && !p.unknown.has(m.slot) && !v.Missing
	return p.present.n > 0 && hasAnswered && !p.present.has(m.slot)
}

// othersOn returns the machines where other units with a path have a place.
func (c *Cluster) othersOn(u *member, path string) *set {
	var on set
	for m, n := range c.probes.needed[path].on {
		if m.registered && (n > 1 || u.on(m) == nil) {
			on.add(m.slot)
		}
	}
	return &on
}

// chosenFor returns the machine that an operator has chosen for a unit, with a move of it or its
// group, or with MachineID=; nil if there is none.
func (c *Cluster) chosenFor(u *member) *machine {
	for _, other := range append([]*member{u}, c.group...) {
		if other.more == nil {
			continue
		}
		if m := c.machines[other.more.moveTo]; m != nil && m.registered {
			return m
		}
	}
	if u.class.options.MachineID != "" && c.fit(u.class.mask).n == 1 {
		return c.bySlot[c.fit(u.class.mask).first()]
	}
	return nil
}

// mayBeChosen says whether an operator may send a unit to m. That must not take it from data
// to an empty directory.
func (c *Cluster) mayBeChosen(u *member, path string, p *probe, m *machine) bool {
	switch {
	case p.present.has(m.slot):
		return true
	case p.empty.has(m.slot) && u.staysWith(path):
		own := c.ownUse(u, path, p)
		return !slices.ContainsFunc(slices.Collect(own.all()), func(slot int32) bool { return p.present.has(slot) || p.unknown.has(slot) })
	}
	return p.empty.has(m.slot) || !p.unknown.has(m.slot) && p.present.n+c.usedOn(u, path, p).n+c.othersOn(u, path).n == 0
}

// pathFounders appends the units that are to be placed together with u, because they all begin to
// use a path, or nested ones, whose content no machine has.
func (c *Cluster) pathFounders(u *member, to []*member) []*member {
	for _, path := range u.class.subjects {
		users := c.probes.needed[path]
		if !users.staying[u] || !c.isUnfounded(path) {
			continue
		}
		for _, other := range append(c.nestedWith(path), path) {
			if c.isUnfounded(other) {
				to = slices.AppendSeq(to, maps.Keys(c.probes.needed[other].staying))
			}
		}
	}
	return to
}

// hasSubjects says whether m has the paths, devices, program and external volumes of u.
func (c *Cluster) hasSubjects(k *checks, u *member, m *machine) bool {
	return c.hasPaths(k, u, m) && c.hasExecutable(k, u, m) && c.hasExternal(k, u, m)
}

// hasPaths says whether m has the paths and devices of u.
func (c *Cluster) hasPaths(k *checks, u *member, m *machine) bool {
	for _, subject := range u.class.subjects {
		if h := c.hostsOf(u, subject); !h.admit(m) {
			if p := c.lackOn(h, m); !k.add(p.rule, p.detail) {
				return false
			}
		}
	}
	return true
}

// keepsSubjects is hasSubjects for a machine that u is on. It counts only before a start that the
// engine orders: a device that flickers stops no unit.
func (c *Cluster) keepsSubjects(k *checks, u *member, m *machine) bool {
	starts := u.changed || u.stopped && u.launched && !u.reached
	return !starts || c.hasPaths(k, u, m) && c.keepsExecutable(k, u, m) && c.hasExternal(k, u, m)
}

// toSubjects limits the search to machines with the unit's paths and devices. It returns false if
// there are none.
func (s *search) toSubjects(u *member) bool {
	if on := s.c.executableOn(u); on != nil {
		s.within(on)
	}
	for _, subject := range u.class.subjects {
		if h := s.c.hostsOf(u, subject); h.on != nil {
			if s.within(h.on); h.on.n == 0 {
				return false
			}
		}
	}
	return s.toExternal(u)
}

// lackOn says what a machine that h does not admit has against the unit.
func (c *Cluster) lackOn(h hosts, m *machine) problem {
	rule, p := RuleHostPath, c.probes.asked[h.subject]
	if h.lack == lacksDevice {
		rule = RuleDevice
	}
	switch {
	case h.lack == lacksData:
		return problem{RuleData, "its data (" + h.subject + ") is on " + c.name(h.home)}
	case p != nil && p.created == ProbeOverLimit:
		return problem{rule, fmt.Sprintf("is not asked for %s: units name more than %d paths and devices", h.subject, registry.ProbesMax)}
	case p != nil && p.unknown.has(m.slot):
		return problem{rule, "has not reported whether it has " + h.subject}
	case h.lack == lacksAnswers:
		return problem{rule, fmt.Sprintf("has no data in %s, and %s may have; to choose a machine anyway, set MachineID=", h.subject, c.namesOf(h.known))}
	case h.known.n == 0:
		return problem{rule, "has no " + h.subject}
	case p != nil && (p.empty.has(m.slot) || p.present.has(m.slot)):
		return problem{rule, "has not got the data in " + h.subject + ", which is on " + c.namesOf(h.known)}
	}
	return problem{rule, "has no " + h.subject + ", which is on " + c.namesOf(h.known)}
}

func (c *Cluster) namesOf(s *set) string {
	if s.n > namesMax {
		return fmt.Sprintf("%d machines", s.n)
	}
	return c.names(c.ids(s))
}

// subjects adds the refusals of machines without the unit's paths and devices.
func (r *refusals) subjects() {
	for _, subject := range r.u.class.subjects {
		h := r.c.hostsOf(r.u, subject)
		if h.on == nil {
			continue
		}
		rest := r.ready.clone()
		rest.minus(h.on)
		var alike []*set // machines with the same answer have the same problem
		if p := r.c.probed(subject); p != nil {
			alike = append(alike, &p.unknown, &p.empty, &p.present)
		}
		for _, kind := range append(alike, r.ready) {
			some := rest.clone()
			if some.within(kind); some.n == 0 {
				continue
			}
			rest.minus(&some)
			p := r.c.lackOn(h, r.c.bySlot[some.first()])
			if r.add(p.rule, p.detail, &some); p.rule == RuleData {
				r.noteHome(p, h.home.ID, subject)
			}
		}
	}
}
