package routes

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// index has the routed units of one view, with their copies.
type index struct {
	units    map[unit.Name]*routed
	hosts    map[route.Host]*host
	machines map[registry.MachineID]*machine         // those with copies
	lost     map[route.Route]ingress.PathAccessRules // see [registry.KeptAccessRules]
	datasets datasets
	open     OpenSecret
	naming   inside.Naming

	// What is out of date until update has run.
	newUnits       map[unit.Name]bool // their assignments were not looked up yet
	staleInstances map[ingress.InstanceID]bool
	staleHosts     map[route.Host]bool
}

// routed is a unit with routes.
type routed struct {
	name   unit.Name
	set    string
	target registry.Target
	wakes  bool // it is not launched, but a launched socket unit starts it
	routing
	instances map[ingress.InstanceID]ingressstatus.Backend // with those of its stand-in
}

// mayWake is also true for a service that is only submitted, as by apply: its socket has it loaded.
func (u *routed) mayWake() bool {
	return u.target == registry.Target_LOADED || u.target == registry.Target_INACTIVE
}

// machine has copies, which were judged when it had this liveness.
type machine struct {
	instances map[ingress.InstanceID]bool
	liveness  status.Liveness
}

// newIndex reads all units.
func newIndex(p *status.Snapshot, open OpenSecret) *index {
	x := &index{
		open: open, datasets: newDatasets(), naming: inside.NamingOf(p.View),
		units: map[unit.Name]*routed{}, hosts: map[route.Host]*host{}, machines: map[registry.MachineID]*machine{},
		newUnits: map[unit.Name]bool{}, staleInstances: map[ingress.InstanceID]bool{}, staleHosts: map[route.Host]bool{},
	}
	for name, rec := range registry.Under[unit.Name](p.View, registry.UnitsPrefix) {
		u, _ := registry.Decode[registry.Unit](rec) // one that can't be read has no routes
		x.readUnit(p, name, u)
	}
	for name := range registry.Under[string](p.View, registry.DatasetsPrefix) {
		x.readDataset(p, name)
	}
	x.readLost(p)
	return x
}

// note marks what a changed key concerns. It returns the machine whose own records have changed.
func (x *index) note(p *status.Snapshot, key string) registry.MachineID {
	kind, rest, _ := strings.Cut(key, "/")
	m, name, _ := registry.CutMachineUnit(rest)
	switch kind + "/" {
	case registry.UnitsPrefix:
		x.readUnit(p, unit.Name(rest), registry.Lookup[registry.Unit](p.View, key))
		x.readInstances(p, unit.Name(rest))
		x.readWoken(p, unit.Name(rest))
	case registry.AssignmentsPrefix, registry.ObservedPrefix:
		x.markInstance(name, m)
	case registry.MachinesPrefix, registry.AlivePrefix, registry.SettingsPrefix:
		x.markMachine(m)
		return m
	case registry.SetsPrefix:
		x.markSet(rest)
	case registry.DatasetsPrefix:
		x.readDataset(p, rest)
	case registry.ReachedPrefix:
		x.markMachine(m)
	case registry.NetworksPrefix:
		_, m, _, _ = registry.CutNetworkKey(rest)
		x.markMachine(m)
	case registry.ClusterPrefix:
		x.markMachine(registry.MachineID(strings.TrimPrefix(key, registry.MembersPrefix)))
		if key == registry.EarlierAllowsKey {
			x.naming = inside.NamingOf(p.View)
			for name := range x.hosts {
				x.staleHosts[name] = true
			}
		}
		if key == registry.KeptAccessRulesKey {
			x.readLost(p)
			for name := range x.units {
				x.readUnit(p, name, registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)))
			}
		}
	case registry.SecretsPrefix:
		for name, h := range x.hosts {
			if h.entry.Certificate.Name == rest || slices.Contains(h.passwords, rest) {
				x.staleHosts[name] = true
			}
		}
	}
	return ""
}

func (x *index) unitOf(name unit.Name) *routed {
	name, _ = name.StandsInFor()
	return x.units[name]
}

func (x *index) markInstance(name unit.Name, m registry.MachineID) {
	if x.unitOf(name) != nil {
		x.staleInstances[ingress.InstanceID{Unit: name, Machine: m}] = true
	}
}

func (x *index) markMachine(m registry.MachineID) {
	if known := x.machines[m]; known != nil {
		maps.Copy(x.staleInstances, known.instances)
	}
}

func (x *index) markHosts(u *routed) {
	for _, r := range u.claims {
		x.staleHosts[r.Host] = true
	}
}

func (x *index) ensureHost(name route.Host) *host {
	if x.hosts[name] == nil {
		x.hosts[name] = &host{name: name, units: map[unit.Name]*routed{}}
	}
	return x.hosts[name]
}

// readUnit records a unit's routes; record is nil if it has none.
func (x *index) readUnit(p *status.Snapshot, name unit.Name, record *registry.Unit) {
	u, routing := x.units[name], routingOf(p, name, record)
	switch {
	case u != nil:
		x.markHosts(u)
		for _, r := range u.claims {
			delete(x.hosts[r.Host].units, name)
		}
	case len(routing.claims) == 0:
		return
	default:
		u = &routed{name: name, instances: map[ingress.InstanceID]ingressstatus.Backend{}}
		x.units[name], x.newUnits[name] = u, true
	}
	u.set, u.target, u.routing = ownership.SetOf(p.View, name, record.GetSet()), record.GetTarget(), routing
	u.wakes = u.mayWake() && ingressstatus.BackendsOf(p).WakerOf(name, unit.Hash(record.GetFile())) != ""
	x.markHosts(u)
	for _, r := range u.claims {
		x.ensureHost(r.Host).units[name] = u
	}
	for c := range u.instances { // a copy's ports depend on the unit's versions
		x.staleInstances[c] = true
	}
	if len(u.claims) == 0 {
		for c := range u.instances {
			x.dropInstance(u, c)
		}
		delete(x.units, name)
	}
}

// readInstances reads a template's instances again: those that scale has added are in its set.
func (x *index) readInstances(p *status.Snapshot, template unit.Name) {
	if !template.IsTemplate() {
		return
	}
	for name := range x.units {
		if of, _ := name.Template(); of == template {
			x.readUnit(p, name, registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)))
		}
	}
}

// readWoken reads the services again that a socket unit may start.
func (x *index) readWoken(p *status.Snapshot, socket unit.Name) {
	if !strings.HasSuffix(string(socket), ".socket") {
		return
	}
	for name, u := range x.units {
		if u.mayWake() {
			x.readUnit(p, name, registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)))
		}
	}
}

// lookupsMax is the number of lookups above which reading the keys of all assignments is cheaper.
const lookupsMax = 50_000

// findInstances marks the assignments of the units that have just got their first routes.
func (x *index) findInstances(p *status.Snapshot) {
	if len(x.newUnits) == 0 {
		return
	}
	defer clear(x.newUnits)
	machines := p.MachinesWithUnits()
	if 2*len(x.newUnits)*len(machines) > lookupsMax {
		for rest := range registry.Under[string](p.View, registry.AssignmentsPrefix) {
			m, name, _ := registry.CutMachineUnit(rest)
			x.markInstance(name, m)
		}
		return
	}
	for u := range x.newUnits {
		for _, m := range machines {
			for _, name := range []unit.Name{u, u.StandIn()} {
				if _, assigned := p.View.Get(registry.AssignmentKey(m, name)); assigned {
					x.markInstance(name, m)
				}
			}
		}
	}
}

// judgeInstances brings the copies up to date, and marks the hosts of those that have changed.
func (x *index) judgeInstances(p *status.Snapshot) {
	// All copies of a machine are judged by one liveness, or drifted would miss some.
	for c := range x.staleInstances {
		if known := x.machines[c.Machine]; known != nil && known.liveness != p.Liveness(c.Machine) {
			known.liveness = p.Liveness(c.Machine)
			x.markMachine(c.Machine)
		}
	}
	for c := range x.staleInstances {
		if u := x.unitOf(c.Unit); u != nil {
			x.judgeInstance(p, u, c)
		}
	}
	x.staleInstances = map[ingress.InstanceID]bool{} // ranging over a cleared map takes as long as before
}

func (x *index) judgeInstance(p *status.Snapshot, u *routed, c ingress.InstanceID) {
	before, had := u.instances[c]
	if _, assigned := p.View.Get(registry.AssignmentKey(c.Machine, c.Unit)); !assigned {
		if had {
			x.dropInstance(u, c)
			x.markHosts(u)
		}
		return
	}
	// one that is gone stays as a zero value: its machine may come back
	now, _ := ingressstatus.BackendsOf(p).Get(c.Unit, c.Machine)
	now.Wanted = now.Wanted || u.wakes && now.Address.IsValid()
	if had && now.Equal(before) {
		return
	}
	if x.machines[c.Machine] == nil {
		x.machines[c.Machine] = &machine{map[ingress.InstanceID]bool{}, p.Liveness(c.Machine)}
	}
	u.instances[c], x.machines[c.Machine].instances[c] = now, true
	x.markHosts(u)
}

func (x *index) dropInstance(u *routed, c ingress.InstanceID) {
	delete(u.instances, c)
	m := x.machines[c.Machine]
	if delete(m.instances, c); len(m.instances) == 0 {
		delete(x.machines, c.Machine)
	}
}

// update brings all that is marked up to date, and returns the hosts whose entries have changed.
func (x *index) update(p *status.Snapshot) (changed []*host) {
	x.findInstances(p)
	x.judgeInstances(p)
	read := passwordsIn(p, x.open)
	for name := range x.staleHosts {
		h := x.hosts[name]
		if h.remake(p, read, x.datasets, x.naming) {
			changed = append(changed, h)
		}
		if len(h.units)+len(h.lost) == 0 {
			delete(x.hosts, name)
		}
	}
	x.staleHosts = map[route.Host]bool{}
	return changed
}

// drifted returns the machines that gossip or time have changed since their copies were judged.
func (x *index) drifted(p *status.Snapshot) (all []registry.MachineID) {
	for m, known := range x.machines {
		if p.Differs(m, known.liveness) {
			all = append(all, m)
		}
	}
	return all
}
