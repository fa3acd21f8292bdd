package status

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Named are the places that a name leads to, given the units that have the name and the
// machines where they were seen.
func (p *Snapshot) Named(called string, units map[unit.Name][]registry.MachineID) []api.Place {
	var places []api.Place
	var lastResorts []int
	best, owner, unpublished := Unfit, "", map[unit.Hash]bool{}
	for name := range units {
		owner = max(owner, spelling(name, called))
	}
	for _, name := range slices.Sorted(maps.Keys(units)) {
		before := len(places)
		for _, m := range units[name] {
			place, s, ok := p.place(called, name, m, unpublished)
			if !ok {
				continue
			}
			if spelling(name, called) != owner {
				place.LeftOut = "the name belongs to " + owner + "; set Name="
			}
			if place.LeftOut == "" {
				var rank Rank
				if rank, place.LeftOut = p.rankCopy(name, s); rank == LastResort {
					lastResorts = append(lastResorts, len(places))
				}
				best = max(best, rank)
			}
			places = append(places, place)
		}
		if _, known := p.View.Get(registry.UnitKey(name)); known && len(places) == before {
			about := p.Files.About(p.View, p.fileOfCopy(name, "", registry.Record{}), name)
			places = append(places, api.Place{Unit: name, Ports: portsAt("", about.ports), Networks: p.serviceAddresses(about, called), LeftOut: "it is on no machine"})
		}
	}
	if LastResort.Serves(best) {
		for _, i := range lastResorts {
			places[i].LeftOut = ""
		}
	}
	return places
}

// Rank says how fit an instance is for new calls.
type Rank uint8

// The ranks, from worst to best.
const (
	Unfit      Rank = iota
	Departing       // it is to leave its machine, which has not withdrawn it yet; only on overlay networks
	Unready         // a compose service that is starting or unhealthy; under docker, its name leads to it
	Unproven        // a new version that is in doubt; an old one is better, even if its machine is silent
	LastResort      // an instance that may be gone is better than none
	Preferred
)

// Serves reports whether an instance gets calls, given the best rank among those of its name.
func (r Rank) Serves(best Rank) bool { return r != Unfit && r >= best }

// rankCopy is the rank of a ready copy. A destroyed unit serves until its turn to stop, but not beside
// a unit that has taken its name: two databases would each get half of the writes.
func (p *Snapshot) rankCopy(name unit.Name, s api.UnitState) (Rank, string) {
	rank, why := p.rankPlace(name, s)
	if rank != Unfit && p.isUnproven(name, s) {
		return Unproven, cmp.Or(s.WatchReason, "its routes have not passed their probes yet")
	}
	if rank == Preferred && registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetTarget() == registry.Target_GONE {
		return LastResort, "it is destroyed"
	}
	return rank, why
}

func (p *Snapshot) isUnproven(name unit.Name, s api.UnitState) bool {
	return (s.WatchReason != "" || s.Untried) && p.hasRollout(name)
}

// hasRollout says that copies with another version may serve in place of a unit or stand-in.
func (p *Snapshot) hasRollout(name unit.Name) bool {
	name, _ = name.StandsInFor()
	return registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetRollout() != nil
}

// rank is the rank of a ready unit on a machine, and why it isn't Preferred.
func (p *Snapshot) rank(m registry.MachineID) (Rank, string) {
	switch why := p.whyAvoided(m); {
	case why == "":
		return Preferred, ""
	case p.Machine(m).State != api.StateSilent || p.outOfTouch():
		return LastResort, why
	default:
		return Unfit, why
	}
}

// spelling is how a unit writes a name that it has. Of units whose names differ only in case,
// the greatest spelling has the name, which is the one in lower case if there is one.
func spelling(name unit.Name, called string) string {
	if strings.EqualFold(name.Prefix(), called) {
		return name.Prefix()
	}
	return called // by Name=
}

// place describes a service's copy on a machine; false: there is none. The ports of its
// socket unit count as its own. unpublished saves parsing a file for each of its instances.
func (p *Snapshot) place(called string, name unit.Name, m registry.MachineID, unpublished map[unit.Hash]bool) (api.Place, api.UnitState, bool) {
	s, file, ok := p.copyOn(name, m)
	if !ok {
		return api.Place{}, s, false
	}
	place := api.Place{Unit: name, Machine: m, Hostname: s.Hostname, Address: s.Address, LeftOut: p.notReady(s)}
	about := p.Files.About(p.View, file, name)
	ports := about.ports
	place.Networks = p.serviceAddresses(about, called)
	socket := unit.Name(strings.TrimSuffix(string(name), "service") + "socket")
	if state, file, ok := p.copyOn(socket, m); ok {
		listens := p.Files.About(p.View, file, socket).ports
		ports = slices.Concat(ports, listens)
		if len(listens) > 0 && s.Active == "inactive" && p.notReady(state) == "" {
			place.LeftOut = "" // the first connection starts it
		}
	}
	if place.Ports = portsAt(s.Address, ports); len(ports) == 0 {
		if _, known := unpublished[file]; !known {
			loaded, err := container.Load(name, p.View.File(file))
			unpublished[file] = err == nil && loaded.File.Unpublished()
		}
		place.Unpublished = unpublished[file]
	}
	return place, s, true
}

// copyOn returns the state of a unit's copy on a machine, and its file there.
func (p *Snapshot) copyOn(name unit.Name, m registry.MachineID) (api.UnitState, unit.Hash, bool) {
	assigned, _ := p.View.Get(registry.AssignmentKey(m, name))
	observed, _ := p.View.Get(registry.ObservedKey(m, name))
	s, ok := p.unitState(m, assigned, observed)
	if !ok {
		return s, "", false
	}
	return s, p.fileOfCopy(name, s.Hash, assigned), true
}

// fileOfCopy is the file of a unit's copy. During an update that is not the unit's newest
// file: it is the one that the machine has loaded, or else the one assigned to it.
func (p *Snapshot) fileOfCopy(name unit.Name, loaded unit.Hash, assigned registry.Record) unit.Hash {
	if _, there := p.View.Get(registry.FileKey(loaded)); there {
		return loaded
	}
	if a, err := registry.Decode[registry.Assignment](assigned); err == nil && a.GetFile() != "" {
		return unit.Hash(a.GetFile())
	}
	u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
	return unit.Hash(u.GetFile())
}

// outOfTouch reports whether most machines are silent. Then they are probably running and
// have not found this registry yet, for example just after a recovery.
func (p *Snapshot) outOfTouch() bool {
	if p.mostSilent != nil {
		return *p.mostSilent
	}
	living := map[registry.MachineID]bool{} // judging these, too, would take far longer
	for m := range registry.Under[registry.MachineID](p.View, registry.AlivePrefix) {
		living[m] = true
	}
	silent, all := 0, 0
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if all++; !living[m] && p.Machine(m).State == api.StateSilent {
			silent++
		}
	}
	p.mostSilent = new(2*silent > all)
	return *p.mostSilent
}

// notReady returns why no client should be sent to a unit, even if there is no other.
func (p *Snapshot) notReady(s api.UnitState) string {
	switch {
	case s.IsLost():
		return "its machine is dead"
	case s.Unclaimed:
		return "the cluster knows nothing of it"
	case s.Assigned == api.TargetGone:
		return "it is leaving this machine"
	case s.Withdrawn:
		return "it is about to be stopped"
	case s.Active == api.Unknown && s.Assigned == api.TargetLaunched:
		return s.PodUnready // whyAvoided handles this case
	case s.Active == "activating" || !s.Reported && s.Assigned == api.TargetLaunched:
		return "it is starting"
	case s.Active != "active" && s.Active != "reloading":
		return "it is " + cmp.Or(s.Active, "not started")
	case s.Frozen:
		return "it is frozen"
	case s.Health != "" && s.Health != "healthy":
		return "it is " + s.Health
	}
	return s.PodUnready
}

// whyAvoided returns why units elsewhere are preferred to one on this machine.
func (p *Snapshot) whyAvoided(m registry.MachineID) string {
	info := p.Machine(m)
	switch {
	case info.State != api.StateAlive:
		return "its machine is " + info.State
	case p.drained(m):
		return "its machine is being drained"
	}
	return ""
}

// portsAt are the ports that answer at a machine's address; empty: it isn't known.
func portsAt(address string, all []unit.Port) (ports []api.NamedPort) {
	for _, port := range all {
		if port.Address != "" && address != "" && port.Address != address {
			continue
		}
		for n := int(port.Number); n <= int(port.Last) && len(ports) < portsMax; n++ {
			ports = append(ports, api.NamedPort{Number: uint16(n), Protocol: port.Protocol})
		}
	}
	return ports
}

// portsMax limits how many ports of a range are reported.
const portsMax = 64

// WithName returns the units that have this name because of their file names, except
// those with capitals, whose keys sort elsewhere.
func (p *Snapshot) WithName(name string) (units []unit.Name) {
	for _, some := range []string{name + ".service", name + "@"} {
		for rec := range p.View.Range(registry.Prefix(registry.UnitsPrefix + some)) {
			u := unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix))
			if called, ok := u.Called(); ok && called == name {
				units = append(units, u)
			}
		}
	}
	return units
}

// On are the units that are to be on a machine.
func (p *Snapshot) On(m registry.MachineID) (units []unit.Name) {
	for name := range registry.Under[unit.Name](p.View, registry.AssignmentsOf(m)) {
		units = append(units, name)
	}
	return units
}

// Names are all names of files that lead to a unit which is to run.
func (p *Snapshot) Names() []string {
	var names []string
	for name, rec := range registry.Under[unit.Name](p.View, registry.UnitsPrefix) {
		called, ok := name.Called()
		if !ok || name.IsTemplate() || len(names) > 0 && names[len(names)-1] == called {
			continue
		}
		if u, err := registry.Decode[registry.Unit](rec); err == nil && u.GetTarget() == registry.Target_LAUNCHED {
			names = append(names, called)
		}
	}
	return names
}

// ExtraName returns the additional name that a unit's file gives it. Few files give
// one, and nothing else in the file matters here, so the other files aren't parsed.
func ExtraName(name unit.Name, text []byte) string {
	if !bytes.Contains(text, []byte("[X-Cluster]")) || !bytes.Contains(text, []byte("Name")) {
		return ""
	}
	f, err := unit.Parse(string(name), text)
	if err != nil {
		return ""
	}
	o, err := f.Options(name)
	if err != nil {
		return ""
	}
	return o.Name
}

// NetworkNames is unit.File.NetworkNames of a unit's text. Most texts name no network, and
// aren't parsed.
func NetworkNames(name unit.Name, text []byte) map[string][]string {
	if name.IsTemplate() || !bytes.Contains(text, []byte("Network")) && !bytes.Contains(text, []byte("--net")) {
		return nil
	}
	loaded, err := container.Load(name, text)
	if err != nil {
		return nil // such a unit doesn't run
	}
	return loaded.File.NetworkNames(name)
}

// Resolve says where each of these names leads. With no names it does so for all names
// that units have.
func (p *Snapshot) Resolve(names []string) (all []api.NamedUnits) {
	on := map[unit.Name][]registry.MachineID{}
	for _, m := range p.MachinesWithUnits() {
		for _, name := range append(p.On(m), p.Reported(m)...) {
			if !slices.Contains(on[name], m) {
				on[name] = append(on[name], m)
			}
		}
	}
	units := map[string]map[unit.Name][]registry.MachineID{}
	for name, u := range p.StoredUnits() {
		own, ok := name.Called()
		if !ok {
			own = ""
		}
		for _, called := range []string{own, ExtraName(name, p.View.File(unit.Hash(u.GetFile())))} {
			if called == "" || name.IsTemplate() {
				continue
			}
			if units[called] == nil {
				units[called] = map[unit.Name][]registry.MachineID{}
			}
			units[called][name] = on[name]
		}
	}
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(units))
	}
	for _, name := range names {
		name = strings.ToLower(name)
		all = append(all, api.NamedUnits{Name: name, Places: p.Named(name, units[name])})
	}
	return all
}
