package datacheck

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Location is a volume or a directory on one machine.
type Location struct {
	Name         string
	Machine      api.MachineName
	Users        []User // the units that had it, or are on its machine and name it
	Bytes        uint64
	Used         int64 // as in registry.Volume, like OnNetwork
	OnNetwork    bool
	Missing      bool // and not given up
	Acknowledged bool
}

// User is a unit as its present file sees a volume or directory.
type User struct {
	Name  unit.Name
	Needs Need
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
	Users   []User // those that had it, and those that wait and name it
}

func (c Location) usedBy(name unit.Name) bool {
	return slices.ContainsFunc(c.Users, func(u User) bool { return u.Name == name })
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
func byName(copies []Location) map[string][]Location {
	groups := map[string][]Location{}
	for _, c := range copies {
		groups[c.Name] = append(groups[c.Name], c)
	}
	for _, g := range groups {
		slices.SortFunc(g, func(a, b Location) int {
			return cmp.Or(cmp.Compare(b.Used, a.Used), cmp.Compare(a.Machine.Machine, b.Machine.Machine))
		})
	}
	return groups
}

// Problems returns what needs attention and was not acknowledged, sorted by volume.
func Problems(copies []Location, losses []Loss) []api.DataProblem {
	groups := byName(copies)
	var all []api.DataProblem
	for _, l := range losses {
		if p, ok := lost(l, groups[l.Volume.Name]); ok {
			all = append(all, p)
		}
	}
	for name, g := range groups {
		if p, ok := duplicate(g); ok && !unit.IsDirectory(name) {
			all = append(all, p)
		}
		all = append(all, missing(g)...)
	}
	slices.SortStableFunc(all, func(a, b api.DataProblem) int { return cmp.Compare(a.Volume, b.Volume) })
	return all
}

// lost says which units wait for data that was on a removed machine. others are the copies of that name.
func lost(l Loss, others []Location) (api.DataProblem, bool) {
	v := l.Volume
	waiting := slices.DeleteFunc(slices.Clone(l.Users), func(u User) bool {
		return slices.ContainsFunc(others, func(c Location) bool {
			isItsCopy := u.Needs == Sharing || c.usedBy(u.Name)
			isOnlyHeir := u.Needs != Sharing && !slices.Contains(v.Units, string(u.Name)) // its own copy comes first
			return isItsCopy && (isOnlyHeir || v.IsReplacedBy(c.Machine.Machine == l.Machine, c.Used))
		})
	})
	p := api.DataProblem{Kind: api.DataLost, Volume: v.Name, Units: dependents(waiting), Bytes: v.SizeBytes,
		From: &api.MachineName{Machine: l.Machine, Hostname: v.Hostname}}
	return p, len(p.Units) > 0
}

// missing returns the copies of one name that their machines can't find, and that a unit may wait for or
// return to. The one that was used last comes first in copies.
func missing(copies []Location) (problems []api.DataProblem) {
	for i, c := range copies {
		if !c.Missing {
			continue
		}
		if units := dependents(newestFor(copies, i)); len(units) > 0 || i == 0 && c.abandoned() {
			problems = append(problems, api.DataProblem{
				Kind: api.DataMissing, Volume: c.Name, Units: units, Bytes: c.Bytes, From: &c.Machine,
			})
		}
	}
	return problems
}

// newestFor returns the users that need copies[i], and have not used one of the newer copies before it.
func newestFor(copies []Location, i int) []User {
	return slices.DeleteFunc(slices.Clone(copies[i].Users), func(u User) bool {
		return u.Needs < Own || slices.ContainsFunc(copies[:i], func(newer Location) bool { return newer.usedBy(u.Name) })
	})
}

// abandoned says that no unit which had the copy still names it.
func (c Location) abandoned() bool {
	return !slices.ContainsFunc(c.Users, func(u User) bool { return u.Needs != Former })
}

// duplicate finds out whether several machines have a volume that should exist once.
func duplicate(copies []Location) (api.DataProblem, bool) {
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
// The newest copy of a name also counts if its units are gone: one may return under another name.
func Lost(copies []Location, m registry.MachineID) []Location {
	var all []Location
	for _, g := range byName(copies) {
		i := slices.IndexFunc(g, func(c Location) bool { return c.Machine.Machine == m })
		if i < 0 {
			continue
		}
		c := g[i]
		if c.OnNetwork {
			continue
		}
		if i == 0 && c.abandoned() {
			all = append(all, c)
			continue
		}
		c.Users = newestFor(g, i)
		if len(c.Users) > 0 {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b Location) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name))
	})
	return all
}
