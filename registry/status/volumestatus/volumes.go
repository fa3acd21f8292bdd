package volumestatus

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// Volumes lists and finds volumes, with their machines and the units that use them.
type Volumes struct{ *status.Snapshot }

// VolumesOf returns the [Volumes] of a snapshot.
func VolumesOf(p *status.Snapshot) Volumes { return Volumes{p} }

// List lists the volumes of a name, or all, by name.
func (p Volumes) List(name string) []api.Volume {
	list := []api.Volume{}
	for rec := range volumeReports(p.View) {
		id, volume, _ := strings.Cut(strings.TrimPrefix(rec.Key, registry.VolumesPrefix), "/")
		v, err := registry.Decode[registry.Volume](rec)
		info := p.Machine(registry.MachineID(id))
		if err != nil || !info.Known || unit.IsDirectory(volume) || name != "" && volume != name {
			continue
		}
		one := api.Volume{Name: volume, Machine: registry.MachineID(id), Hostname: info.Record.GetHostname(), MachineIs: info.State, Bytes: v.GetSizeBytes(), Units: []unit.Name{}}
		one.SetAside = registry.IsSetAside(p.View, volume, unit.Name(implicit.Unit(volume)))
		if v.GetUsedUnixMs() > 0 {
			one.Used = time.UnixMilli(v.GetUsedUnixMs())
		}
		for _, u := range v.GetUnits() {
			if !registry.IsSetAside(p.View, volume, unit.Name(u)) {
				one.Units = append(one.Units, unit.Name(u))
			}
		}
		for _, u := range one.Units {
			if !unit.MakesVolume(u) {
				continue
			}
			for _, user := range p.usersOf(u, one.Machine) {
				if !slices.Contains(one.Units, user) {
					one.Units = append(one.Units, user)
				}
			}
		}
		list = append(list, one)
	}
	list = p.withDatasets(list, name)
	slices.SortFunc(list, func(a, b api.Volume) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Hostname, b.Hostname), cmp.Compare(a.Machine, b.Machine))
	})
	return list
}

// WithSets lists all volumes, with their owners and the sets of their units.
func (p Volumes) WithSets() []api.Volume {
	volumes := p.List("")
	owners := status.DeclaringSets(p.View)
	for i, v := range volumes {
		var sets []string
		for _, name := range v.Units {
			if set := p.Apps.SetOf(name); set != "" {
				sets = append(sets, set)
			}
		}
		volumes[i].Owner = owners[status.DeclaredName(v.Name)]
		volumes[i].Sets = slices.Compact(slices.Sorted(slices.Values(sets)))
	}
	return volumes
}

// usersOf are the units on a machine whose containers have the volume of a .volume file. The
// machine knows it as the volume of the unit that makes it.
func (p Volumes) usersOf(maker unit.Name, m registry.MachineID) (users []unit.Name) {
	for name, rec := range registry.Under[unit.Name](p.View, registry.AssignmentsOf(m)) {
		a, err := registry.Decode[registry.Assignment](rec)
		if err == nil && slices.Contains(p.Files.About(p.View, unit.Hash(a.GetFile()), name).Makers, maker) {
			users = append(users, name)
		}
	}
	return users
}

// FindVolume returns the volume with this name: the one on machine if that is given,
// else one that is not on the machine passed as but.
func (p Volumes) FindVolume(name, machine string, but registry.MachineID) (api.Volume, error) {
	all := p.List(name)
	if len(all) == 0 {
		return api.Volume{}, api.NotFound("no machine has a volume %s; see clusterctl volume list", name)
	}
	if machine != "" {
		m, err := p.Find(machine)
		if err != nil {
			return api.Volume{}, err
		}
		i := slices.IndexFunc(all, func(v api.Volume) bool { return v.Machine == m })
		if i < 0 {
			return api.Volume{}, api.NotFound("%s has no volume %s; see clusterctl volume list", machine, name)
		}
		return all[i], nil
	}
	others := slices.DeleteFunc(slices.Clone(all), func(v api.Volume) bool { return v.Machine == but })
	switch len(others) {
	case 0:
		return api.Volume{}, api.Conflict("volume %s is on %s already", name, all[0].Called())
	case 1:
		return others[0], nil
	}
	var names []string
	for _, v := range others {
		names = append(names, v.Called())
	}
	flag := "--machine"
	if but != "" { // the target of a move
		flag = "--from"
	}
	return api.Volume{}, api.BadRequest("volume %s is on several machines: %s; choose one with %s MACHINE", name, strings.Join(names, ", "), flag)
}

// Reachable returns an error if a volume's machine can't be asked.
func (p Volumes) Reachable(v api.Volume) error {
	if info := p.Machine(v.Machine); !info.Reachable() {
		return api.Conflict("volume %s: it is on %s, which is %s; it can be reached once that machine is back", v.Name, v.Called(), info.State)
	}
	return nil
}

// FilledDirectories returns the paths of machines in which units have data.
func (p Volumes) FilledDirectories() map[string]bool {
	filled := map[string]bool{}
	for rec := range volumeReports(p.View) {
		_, name, _ := strings.Cut(strings.TrimPrefix(rec.Key, registry.VolumesPrefix), "/")
		if v, err := registry.Decode[registry.Volume](rec); err == nil && unit.IsDirectory(name) && !v.Empty {
			filled[name] = true
		}
	}
	return filled
}

// NamedBy returns the named volumes of a unit's present file and of its .volume files, sorted.
func (p Volumes) NamedBy(name unit.Name) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.UnitRecords.DataNeeds(name))), unit.IsDirectory)
}

// Implicit returns, by unit, the volumes that machines have made for its image's VOLUME paths.
func (p Volumes) Implicit() map[unit.Name][]imagemount.Mount {
	found := map[unit.Name][]imagemount.Mount{}
	for rec := range volumeReports(p.View) {
		_, volume, _ := strings.Cut(strings.TrimPrefix(rec.Key, registry.VolumesPrefix), "/")
		m := imagemount.Mount{Volume: volume, Path: implicit.Path(volume)}
		if m.Path == "" {
			continue
		}
		v, _ := registry.Decode[registry.Volume](rec) // an unreadable one has no units
		for _, user := range v.GetUnits() {
			name := unit.Name(user)
			isOwn := implicit.IsOf(volume, user) && !registry.IsSetAside(p.View, volume, name)
			if isOwn && !slices.Contains(found[name], m) {
				found[name] = append(found[name], m)
			}
		}
	}
	return found
}
