package datacheck

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// Copy is a volume or a directory on one machine.
type Copy struct {
	Name         string
	Machine      api.MachineName
	Users        []User // the units that had it, or are on its machine and name it
	Bytes        uint64
	Used         int64 // as in registry.Volume, like BeganEmpty
	BeganEmpty   int64
	Acknowledged bool
}

// User is a unit as its present file sees a volume or directory.
type User struct {
	Name  unit.Name
	Needs Need
	Here  bool // it is assigned to the machine of the copy
}

// Need is how much a unit depends on one copy.
type Need int

const (
	Former  Need = iota // the unit was destroyed, or no longer names it
	Any                 // any copy will do, also an empty one: the unit is global, or has Data=fresh
	Own                 // the unit needs the copy that it has written to
	Sharing             // likewise, and there should be no other of that name
)

// Loss is a copy that was given up with a removed machine.
type Loss struct {
	Machine registry.MachineID
	Volume  *registry.LostVolume
	Users   []User
}

func (c Copy) usedBy(name unit.Name) bool {
	return slices.ContainsFunc(c.Users, func(u User) bool { return u.Name == name })
}

func (c Copy) sharesUser(users []User) bool {
	return slices.ContainsFunc(users, func(u User) bool { return c.usedBy(u.Name) })
}

// dependents returns the users that need a particular copy.
func dependents(users []User) (names []unit.Name) {
	for _, u := range users {
		if u.Needs >= Own {
			names = append(names, u.Name)
		}
	}
	return names
}

// byName groups copies, each group with the one that was used last first.
func byName(copies []Copy) map[string][]Copy {
	groups := map[string][]Copy{}
	for _, c := range copies {
		groups[c.Name] = append(groups[c.Name], c)
	}
	for _, g := range groups {
		slices.SortFunc(g, func(a, b Copy) int {
			return cmp.Or(cmp.Compare(b.Used, a.Used), cmp.Compare(a.Machine.Machine, b.Machine.Machine))
		})
	}
	return groups
}

// Problems returns what needs attention and was not acknowledged, sorted by volume.
func Problems(copies []Copy, losses []Loss) []api.DataProblem {
	groups := byName(copies)
	var all []api.DataProblem
	for _, l := range losses {
		if p, ok := lost(l, groups[l.Volume.Name]); ok {
			all = append(all, p)
		}
	}
	for name, g := range groups {
		if unit.IsDirectory(name) {
			all = append(all, leftBehind(g)...)
		} else if p, ok := duplicate(g); ok {
			all = append(all, p)
		} else if implicit.Is(name) {
			all = append(all, implicitLeftBehind(g)...)
		}
	}
	slices.SortStableFunc(all, func(a, b api.DataProblem) int { return cmp.Compare(a.Volume, b.Volume) })
	return all
}

// lost says what became of the units whose data was given up. others are the copies of that name.
func lost(l Loss, others []Copy) (api.DataProblem, bool) {
	v := l.Volume
	p := api.DataProblem{Kind: api.DataLost, Volume: v.Name, Units: dependents(l.Users), Bytes: v.SizeBytes,
		From: &api.MachineName{Machine: l.Machine, Hostname: v.Hostname}}
	renamed := len(p.Units) == 0
	i := slices.IndexFunc(others, func(c Copy) bool { return c.sharesUser(l.Users) || renamed && c.BeganEmpty > v.UsedUnixMs })
	if i < 0 {
		return p, !renamed
	}
	next := others[i]
	p.On, p.Empty = []api.MachineName{next.Machine}, next.BeganEmpty > v.UsedUnixMs
	if renamed {
		p.Units = dependents(next.Users)
	}
	intact := !p.Empty && (next.Machine.Machine == l.Machine || unit.IsDirectory(v.Name)) // it is back, or was shared
	return p, len(p.Units) > 0 && !intact
}

// leftBehind finds the units that began with an empty directory though they had it on another machine.
func leftBehind(copies []Copy) (found []api.DataProblem) {
	// Only a copy that some unit has left can be a predecessor. There are few, also where
	// thousands of machines have the directory.
	left := slices.DeleteFunc(slices.Clone(copies), func(c Copy) bool {
		return !slices.ContainsFunc(c.Users, func(u User) bool { return !u.Here })
	})
	for _, c := range copies {
		if from, units := predecessor(c, left); len(units) > 0 && !c.Acknowledged {
			found = append(found, api.DataProblem{Kind: api.DataLeftBehind, Volume: c.Name, Units: units, Empty: true,
				On: []api.MachineName{c.Machine}, From: &from.Machine})
		}
	}
	return found
}

// implicitLeftBehind finds a unit that runs with one copy of an implicit volume while another has data.
// That includes its return to a machine on which it finds older data.
func implicitLeftBehind(copies []Copy) []api.DataProblem {
	isInUse := func(c Copy) bool {
		return slices.ContainsFunc(c.Users, func(u User) bool { return u.Here && u.Needs == Own })
	}
	here := slices.IndexFunc(copies, isInUse)
	left := slices.IndexFunc(copies, func(c Copy) bool { return c.Bytes > 0 && !isInUse(c) })
	if here < 0 || left < 0 || copies[here].Acknowledged {
		return nil
	}
	c := copies[here]
	return []api.DataProblem{{Kind: api.DataLeftBehind, Volume: c.Name, Units: dependents(c.Users),
		On: []api.MachineName{c.Machine}, From: &copies[left].Machine}}
}

// predecessor returns the directory that units had before they began c empty, and those units.
func predecessor(c Copy, copies []Copy) (Copy, []unit.Name) {
	if c.BeganEmpty == 0 {
		return Copy{}, nil
	}
	here := slices.DeleteFunc(slices.Clone(c.Users), func(u User) bool { return !u.Here })
	for _, old := range copies {
		if old.BeganEmpty >= c.BeganEmpty {
			continue
		}
		units := slices.DeleteFunc(dependents(here), func(name unit.Name) bool { return !old.usedBy(name) && !old.renamedTo(name) })
		if len(units) > 0 {
			return old, units
		}
	}
	return Copy{}, nil
}

// renamedTo says whether a unit may be one of a copy's users under a new name.
func (c Copy) renamedTo(name unit.Name) bool {
	instance, _ := name.Instance()
	same := func(u User) bool { of, _ := u.Name.Instance(); return of == instance }
	return slices.ContainsFunc(c.Users, same) && c.abandoned()
}

// abandoned says that no unit which had the copy still names it.
func (c Copy) abandoned() bool {
	return !slices.ContainsFunc(c.Users, func(u User) bool { return u.Needs != Former })
}

// duplicate finds out whether several machines have a volume that should exist once.
func duplicate(copies []Copy) (api.DataProblem, bool) {
	p := api.DataProblem{Kind: api.DataDuplicate, Volume: copies[0].Name}
	shared, acknowledged := false, true
	for _, c := range copies {
		shares := slices.ContainsFunc(c.Users, func(u User) bool { return u.Needs == Sharing })
		if !shares && !c.abandoned() {
			continue // its units keep one on each machine
		}
		shared, acknowledged = shared || shares, acknowledged && c.Acknowledged
		p.On, p.Units = append(p.On, c.Machine), append(p.Units, dependents(c.Users)...)
	}
	slices.Sort(p.Units)
	p.Units = slices.Compact(p.Units)
	return p, shared && len(p.On) > 1 && !acknowledged
}

// Lost returns the copies on a machine that units would miss without it, each with only those units.
// The newest volume of a name also counts if its units are gone: one may return under another name.
func Lost(copies []Copy, m registry.MachineID) []Copy {
	var all []Copy
	for _, g := range byName(copies) {
		i := slices.IndexFunc(g, func(c Copy) bool { return c.Machine.Machine == m })
		if i < 0 {
			continue
		}
		c := g[i]
		if implicit.Is(c.Name) && c.Bytes == 0 { // many programs never write to their image's VOLUME
			continue
		}
		if i == 0 && !unit.IsDirectory(c.Name) && c.abandoned() {
			all = append(all, c)
			continue
		}
		c.Users = slices.DeleteFunc(slices.Clone(c.Users), func(u User) bool {
			// A directory that began empty does not replace this one.
			replaces := func(newer Copy) bool {
				if implicit.Is(c.Name) && u.Needs == Own {
					return newer.Acknowledged
				}
				return newer.usedBy(u.Name) && (!unit.IsDirectory(c.Name) || newer.BeganEmpty <= c.BeganEmpty || newer.Acknowledged)
			}
			return u.Needs < Own || slices.ContainsFunc(g[:i], replaces)
		})
		if len(c.Users) > 0 {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b Copy) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name)) })
	return all
}
