package names

import (
	"hash/maphash"
	"iter"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/unit"
)

// nameIndex is an index of names that can't be found by the keys of their units.
type nameIndex struct {
	of map[unit.Name]string
	by map[string]map[unit.Name]bool
}

func newNameIndex() nameIndex {
	return nameIndex{of: map[unit.Name]string{}, by: map[string]map[unit.Name]bool{}}
}

// set records a unit's name; empty: it has none.
func (f nameIndex) set(name unit.Name, called string) {
	before := f.of[name]
	if called == before {
		return
	}
	if delete(f.by[before], name); len(f.by[before]) == 0 {
		delete(f.by, before)
	}
	delete(f.of, name)
	if called != "" {
		if f.by[called] == nil {
			f.by[called] = map[unit.Name]bool{}
		}
		f.of[name], f.by[called][name] = called, true
	}
}

func (f nameIndex) units(called string) []unit.Name { return slices.Sorted(maps.Keys(f.by[called])) }

// declaredNames are the names that units have by Name=.
func (d *Directory) declaredNames() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.declared.by))
}

// namesOfUnits returns the names that these units have, at most onMachineMax.
func (d *Directory) namesOfUnits(units []unit.Name) (names []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, u := range units {
		names = append(names, d.namesOf(u)...)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(len(names), onMachineMax)]
}

// Claim refuses services with these texts if that would give the same name to units of two different files.
func (d *Directory) Claim(p *status.Snapshot, removed map[unit.Name]bool, services iter.Seq2[unit.Name, []byte]) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	claimed := map[string]unit.Name{} // by these changes
	for service, text := range services {
		own, _ := service.Called() // it needs no DNS name of its own to take another's by Name=
		wanted := []string{own}
		if declared := netstatus.ExtraName(service, text); declared != "" && declared != own {
			wanted = append(wanted, declared)
		}
		for _, called := range wanted {
			others := d.declared.units(called)
			if called != own {
				others = append(others, netstatus.NamesOf(p).WithName(called)...)
			}
			if other := claimed[called]; other != "" {
				others = append(others, other)
			}
			for _, other := range others {
				if name, _ := other.Called(); name != own && !removed[other] && !leaving(p.View, other) {
					return api.Conflict("%s: other units would find it as %s, but that name belongs to %s; destroy that unit first, or choose another Name=", service, called, other)
				}
			}
			claimed[called] = service
		}
	}
	return nil
}

// leaving says whether a unit is there only until machines have dropped it.
func leaving(view registry.View, name unit.Name) bool {
	return registry.Lookup[registry.Unit](view, registry.UnitKey(name)).GetTarget() == registry.Target_GONE
}

// aliases is an index of the names that units declare on container networks. A name server
// needs them while their containers are down: see api.NamedUnits.Aliases.
type aliases struct {
	of map[unit.Name]unitAliases // only of units on such networks
	by map[string]map[string]int // by network and name: how often it is declared
}

// unitAliases are the names in one unit's file.
type unitAliases struct {
	file  string // its key
	names map[string][]string
}

func newAliases() aliases {
	return aliases{of: map[unit.Name]unitAliases{}, by: map[string]map[string]int{}}
}

// set records the names in a unit's file, except its own in the cluster, and returns the
// networks that may have changed. The file of a unit that is gone is the zero record.
func (a aliases) set(name unit.Name, file registry.Record, own []string) (networks []string) {
	before := a.of[name]
	if before.file == file.Key && file.Key != "" {
		return nil
	}
	now := netstatus.NetworkNames(name, file.Value)
	for network, names := range now {
		now[network] = slices.DeleteFunc(names, func(alias string) bool { return slices.Contains(own, alias) })
	}
	delete(a.of, name)
	if len(now) > 0 {
		a.of[name] = unitAliases{file.Key, now}
	}
	return append(a.count(before.names, -1), a.count(now, 1)...)
}

// count adds step to the count of each name, and returns their networks.
func (a aliases) count(byNetwork map[string][]string, step int) (networks []string) {
	for network, names := range byNetwork {
		if a.by[network] == nil {
			a.by[network] = map[string]int{}
		}
		for _, alias := range names {
			if a.by[network][alias] += step; a.by[network][alias] == 0 {
				delete(a.by[network], alias)
			}
		}
		if len(a.by[network]) == 0 {
			delete(a.by, network)
		}
		networks = append(networks, network)
	}
	return networks
}

// on are the names that are declared on a network, sorted.
func (a aliases) on(network string) []string { return slices.Sorted(maps.Keys(a.by[network])) }

// locations knows which machines have records of each unit, so that no unit has to be searched
// for on all machines. There may be a million units, so it stores the hashes of their names,
// in about 30 bytes each. It may list a machine too many, but never one too few.
type locations struct {
	seed     maphash.Seed
	machines []registry.MachineID // by number
	numbers  map[registry.MachineID]uint32
	one      map[uint64]uint32
	several  map[uint64][]uint32 // of units that are on several
}

func newLocations() locations {
	return locations{seed: maphash.MakeSeed(), numbers: map[registry.MachineID]uint32{}, one: map[uint64]uint32{}, several: map[uint64][]uint32{}}
}

// update records a change of a unit's record on a machine; view already has that change.
func (s *locations) update(name unit.Name, m registry.MachineID, deleted bool, view registry.View) {
	key := maphash.String(s.seed, string(name))
	number, known := s.numbers[m]
	if !known {
		number = uint32(len(s.machines))
		s.machines, s.numbers[m] = append(s.machines, m), number
	}
	one, has := s.one[key]
	if !deleted {
		if !has {
			s.one[key] = number
		} else if one != number && !slices.Contains(s.several[key], number) {
			s.several[key] = append(s.several[key], number)
		}
		return
	}
	_, assigned := view.Get(registry.AssignmentKey(m, name))
	_, observed := view.Get(registry.ObservedKey(m, name))
	if assigned || observed || !has {
		return
	}
	left := slices.DeleteFunc(append(s.several[key], one), func(n uint32) bool { return n == number })
	delete(s.one, key)
	delete(s.several, key)
	if len(left) > 0 {
		s.one[key] = left[0]
	}
	if len(left) > 1 {
		s.several[key] = left[1:]
	}
}

// on are the machines that have records of a unit.
func (s *locations) on(name unit.Name) (on []registry.MachineID) {
	key := maphash.String(s.seed, string(name))
	if one, ok := s.one[key]; ok {
		on = append(on, s.machines[one])
	}
	for _, number := range s.several[key] {
		on = append(on, s.machines[number])
	}
	return on
}
