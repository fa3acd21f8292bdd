package netstatus

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Names resolves the names of services to the instances that serve them.
type Names struct{ *status.Snapshot }

// NamesOf returns the [Names] of a snapshot.
func NamesOf(p *status.Snapshot) Names { return Names{p} }

// Named are the places that a name leads to, given the units that have the name and the
// machines where they were seen.
func (p Names) Named(called string, units map[unit.Name][]registry.MachineID) []api.Place {
	var places []api.Place
	var lastResorts []int
	best := Unfit
	owner := ""
	unpublished := map[unit.Hash]bool{}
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
				rank, place.LeftOut = InstancesOf(p.Snapshot).rankCopy(name, s)
				if rank == LastResort {
					lastResorts = append(lastResorts, len(places))
				}
				best = max(best, rank)
			}
			places = append(places, place)
		}
		if _, known := p.View.Get(registry.UnitKey(name)); known && len(places) == before {
			about := p.Files.About(p.View, unitstatus.Of(p.Snapshot).FileOfInstance(name, "", registry.Record{}), name)
			places = append(places, api.Place{Unit: name, Ports: portsAt("", about.Ports()),
				Networks: InstancesOf(p.Snapshot).serviceAddresses(about, called), LeftOut: "it is on no machine"})
		}
	}
	if LastResort.Serves(best) {
		for _, i := range lastResorts {
			places[i].LeftOut = ""
		}
	}
	return places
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
func (p Names) place(
	called string, name unit.Name, m registry.MachineID, unpublished map[unit.Hash]bool,
) (api.Place, api.UnitState, bool) {
	s, file, ok := unitstatus.Of(p.Snapshot).InstanceOn(name, m)
	if !ok {
		return api.Place{}, s, false
	}
	place := api.Place{Unit: name, Machine: m, Hostname: s.Hostname, Address: s.Address,
		LeftOut: unitstatus.WhyNotReady(s)}
	about := p.Files.About(p.View, file, name)
	ports := about.Ports()
	place.Networks = InstancesOf(p.Snapshot).serviceAddresses(about, called)
	socket := unit.Name(strings.TrimSuffix(string(name), "service") + "socket")
	if state, file, ok := unitstatus.Of(p.Snapshot).InstanceOn(socket, m); ok {
		listens := p.Files.About(p.View, file, socket).Ports()
		ports = slices.Concat(ports, listens)
		if len(listens) > 0 && s.Active == "inactive" && unitstatus.WhyNotReady(state) == "" {
			place.LeftOut = "" // the first connection starts it
		}
	}
	place.Ports = portsAt(s.Address, ports)
	if len(ports) == 0 {
		if _, known := unpublished[file]; !known {
			loaded, err := container.Load(name, p.View.File(file))
			unpublished[file] = err == nil && loaded.File.Unpublished()
		}
		place.Unpublished = unpublished[file]
	}
	return place, s, true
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
func (p Names) WithName(name string) (units []unit.Name) {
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

// List are all names of files that lead to a unit which is to run.
func (p Names) List() []string {
	var names []string
	for name, rec := range registry.Under[unit.Name](p.View, registry.UnitsPrefix) {
		called, ok := name.Called()
		isListed := len(names) > 0 && names[len(names)-1] == called
		if !ok || name.IsTemplate() || isListed {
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
func (p Names) Resolve(names []string) (all []api.NamedUnits) {
	on := map[unit.Name][]registry.MachineID{}
	for _, m := range p.MachinesWithUnits() {
		for _, name := range append(unitstatus.Of(p.Snapshot).On(m), unitstatus.Of(p.Snapshot).Reported(m)...) {
			if !slices.Contains(on[name], m) {
				on[name] = append(on[name], m)
			}
		}
	}
	units := map[string]map[unit.Name][]registry.MachineID{}
	for name, u := range p.UnitRecords.Stored() {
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
