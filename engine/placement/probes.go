package placement

import (
	"iter"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// probes is the index of the paths and devices that units need, and of what machines have
// reported about them. A subject is an absolute path, or a CDI name. See hosts.go for the rules.
type probes struct {
	needed   map[string]*subjectUsers
	inside   map[string]map[string]bool  // the needed paths, by each directory that they are in
	executed map[string]map[*member]bool // the units that need each program; see executables.go
	asked    map[string]*probe
	findings map[registry.MachineID]*registry.Findings
	version  int // of findings
}

func newProbes() probes {
	return probes{
		needed: map[string]*subjectUsers{}, inside: map[string]map[string]bool{}, executed: map[string]map[*member]bool{},
		asked: map[string]*probe{}, findings: map[registry.MachineID]*registry.Findings{},
	}
}

// subjectUsers are the units that need a subject.
type subjectUsers struct {
	all     map[*member]bool
	staying map[*member]bool // those that stay with it as their data
	on      map[*machine]int // how many have a place there, leaving or not
}

// What [Cluster.SetProbe] takes in place of a revision. No machine has answered these.
const (
	ProbeUnwritten = newest     // its record is yet to be written
	ProbeOverLimit = newest - 1 // there are too many probes
)

// probe is a subject that machines are asked for, with the registered machines by their answers.
type probe struct {
	created                 registry.Revision
	present, empty, unknown set                                     // unknown includes those that have not answered
	given                   map[registry.MachineID]registry.Finding // by a scenario, in the place of reports
	madeAt                  tableStamp
}

// tableStamp changes with machines and findings.
type tableStamp struct{ epoch, seen, findings int }

func (c *Cluster) stamp() tableStamp { return tableStamp{c.epoch, len(c.changed), c.probes.version} }

// SetProbe says that machines are asked for a subject since a revision; 0: they are not. A subject
// without a probe keeps no unit off a machine, so that a simulation needs to ask nobody.
func (c *Cluster) SetProbe(subject string, created registry.Revision) {
	if delete(c.probes.asked, subject); created != 0 {
		c.probes.asked[subject] = &probe{created: created}
	}
}

// SetFindings says what a machine has reported; nil: nothing.
func (c *Cluster) SetFindings(id registry.MachineID, f *registry.Findings) {
	c.probes.version++
	if delete(c.probes.findings, id); f != nil {
		c.probes.findings[id] = f
	}
}

// Subjects yields the paths and devices that units need, in no order.
func (c *Cluster) Subjects() iter.Seq[string] { return maps.Keys(c.probes.needed) }

// NeedsSubject says whether some unit needs a path, device or program.
func (c *Cluster) NeedsSubject(subject string) bool {
	return c.probes.needed[subject] != nil || c.probes.executed[subject] != nil
}

// SubjectUsers returns the wanted units that need a path, device or program, in no order.
func (c *Cluster) SubjectUsers(subject string) (names []unit.Name) {
	for u := range c.probes.executed[subject] {
		if u.wanted {
			names = append(names, u.name)
		}
	}
	if users := c.probes.needed[subject]; users != nil {
		for u := range users.all {
			if u.wanted {
				names = append(names, u.name)
			}
		}
	}
	return names
}

// WaitingForSubjects returns the parked units that need some path, device or program, in no order.
func (c *Cluster) WaitingForSubjects() (names []unit.Name) {
	for k, waiting := range c.parked {
		if len(k.subjects) > 0 || k.executable.Path != "" {
			for u := range waiting {
				names = append(names, u.name)
			}
		}
	}
	return names
}

// Answered says whether each ready machine has answered this probe.
func (c *Cluster) Answered(subject string) bool {
	c.settle()
	p := c.probed(subject)
	if p == nil {
		return true
	}
	for slot := range p.unknown.all() {
		if c.ready.has(slot) && c.probes.findings[c.bySlot[slot].ID].GetAnswered() < int64(p.created) {
			return false
		}
	}
	return true
}

// probed returns a subject's probe with its sets as they are now; nil if there is none.
func (c *Cluster) probed(subject string) *probe {
	p := c.probes.asked[subject]
	if p == nil || p.madeAt == c.stamp() {
		return p
	}
	*p = probe{created: p.created, given: p.given, madeAt: c.stamp()}
	for slot := range c.registered.all() {
		f := c.probes.findings[c.bySlot[slot].ID]
		finding := f.Of(subject)
		if p.given != nil {
			finding = p.given[c.bySlot[slot].ID]
		}
		switch {
		case f.GetAnswered() < int64(p.created):
			p.unknown.add(slot)
		case finding == registry.FindingPresent:
			p.present.add(slot)
		case finding == registry.FindingEmpty:
			p.empty.add(slot)
		case finding != registry.FindingAbsent:
			p.unknown.add(slot)
		}
	}
	return p
}

// subjectsOf returns a class's paths and then its devices, each once.
func subjectsOf(k *class) []string {
	subjects := slices.Clone(k.options.HostPaths())
	for _, device := range k.devices {
		if !slices.Contains(subjects, device) {
			subjects = append(subjects, device)
		}
	}
	return subjects
}

// needSubjects adds a unit to the users of its class's subjects, or takes it out.
func (c *Cluster) needSubjects(u *member, in bool) {
	c.needExecutable(u, in)
	for _, subject := range u.class.subjects {
		users := c.probes.needed[subject]
		if users == nil {
			users = &subjectUsers{all: map[*member]bool{}, staying: map[*member]bool{}, on: map[*machine]int{}}
			c.probes.needed[subject] = users
			for dir := range above(subject) {
				put(c.probes.inside, dir, subject, true)
			}
		}
		setMember(users.all, u, in)
		setMember(users.staying, u, in && u.staysWith(subject))
		if len(users.all) == 0 {
			delete(c.probes.needed, subject)
			for dir := range above(subject) {
				drop(c.probes.inside, dir, subject)
			}
		}
	}
}

// useSubjects counts a unit's place for its subjects, by 1 or -1.
func (c *Cluster) useSubjects(u *member, m *machine, by int) {
	for _, subject := range u.class.subjects {
		on := c.probes.needed[subject].on
		if on[m] += by; on[m] == 0 {
			delete(on, m)
		}
	}
}
