package group

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/space"
	"github.com/clusterd/clusterd/unit"
)

// Group is units that must run on one machine. All lists are sorted.
type Group struct {
	Members []Member
	// Volumes belong into its dataset, if Copies is above 0.
	Volumes []string
	// Portable and Local are the volumes that mount another file system, which no pool can take.
	Portable, Local []string
	// Replication is the strictest of its units.
	unit.Replication
	// Fencing is the strictest of the units that use Volumes; with a standby, at least by lease.
	Fencing unit.Fencing

	uses  map[unit.Name][]string
	parts []*Group // see Unite
}

// Of returns the group of units that are known to belong together.
func Of(members []Member) *Group {
	g := &Group{Members: slices.SortedFunc(slices.Values(members), byName), uses: map[unit.Name][]string{}}
	made, mounts := map[unit.Name][]string{}, map[string]Mount{}
	for _, m := range g.Members {
		if unit.MakesVolume(m.Name) {
			made[m.Name] = m.shared()
			for _, volume := range made[m.Name] {
				mounts[volume] = m.Mount
			}
		}
	}
	for _, m := range g.Members {
		uses := m.shared()
		for _, required := range m.Requires {
			other := m.Name.Companion(required)
			if m.Options.Fresh { // it may start anywhere, with an empty one
				for _, volume := range made[other] {
					mounts[volume] = Portable
				}
			}
			if !unit.MakesVolume(m.Name) {
				uses = append(uses, made[other]...)
			}
		}
		g.uses[m.Name] = sortedSet(uses)
	}
	for _, m := range g.Members { // a unit that asks for copies of mounts alone is refused by its machine
		if m.Asks() && !slices.ContainsFunc(g.uses[m.Name], func(volume string) bool { return mounts[volume] == NoMount }) {
			for _, volume := range g.uses[m.Name] {
				delete(mounts, volume)
			}
		}
	}
	for _, m := range g.Members {
		g.add(m, mounts)
	}
	g.Volumes, g.Portable, g.Local = sortedSet(g.Volumes), sortedSet(g.Portable), sortedSet(g.Local)
	return g
}

func (g *Group) add(m Member, mounts map[string]Mount) {
	var data []string
	for _, volume := range g.uses[m.Name] {
		switch mounts[volume] {
		case Portable:
			g.Portable = append(g.Portable, volume)
		case Local:
			g.Local = append(g.Local, volume)
		default:
			data = append(data, volume)
		}
	}
	g.uses[m.Name], g.Volumes = data, append(g.Volumes, data...)
	if len(data) > 0 {
		g.Fencing = max(g.Fencing, m.Options.Fencing)
	}
	// The default MaxLoss= of a unit without a standby is no demand.
	asks := m.Options.Replication()
	switch {
	case asks.Copies > 1 && g.Copies > 1:
		g.Replication = unit.Replication{Copies: max(g.Copies, asks.Copies), MaxLoss: min(g.MaxLoss, asks.MaxLoss)}
	case asks.Copies > g.Copies:
		g.Replication = asks
	}
}

// VolumesOf returns those of Volumes that a unit uses, itself or through a .volume file.
func (g *Group) VolumesOf(name unit.Name) []string { return g.uses[name] }

// Users returns the units that use one of some volumes.
func (g *Group) Users(volumes ...string) (users []Member) {
	for _, m := range g.Members {
		if slices.ContainsFunc(g.uses[m.Name], func(volume string) bool { return slices.Contains(volumes, volume) }) {
			users = append(users, m)
		}
	}
	return users
}

// Backup is what the units ask with Backup=; nil if none does. All volumes are backed up at all their
// times. A volume goes to the repository of its own unit, or else to that of the group's first.
func (g *Group) Backup() (order *registry.BackupOrder) {
	decided := map[string]bool{}
	for _, m := range g.Members {
		asks := m.Options.Backup()
		if asks.Calendar == "" {
			continue
		}
		if order == nil {
			order = &registry.BackupOrder{Unit: string(m.Name), Secret: asks.Secret, Keep: map[string]*registry.BackupKeep{}, Elsewhere: map[string]*registry.BackupOrder{}}
		}
		order.Calendars = sortedSet(append(order.Calendars, asks.Calendars()...))
		for _, volume := range g.uses[m.Name] {
			if !decided[volume] && asks.Secret != order.Secret {
				order.Elsewhere[volume] = &registry.BackupOrder{Unit: string(m.Name), Secret: asks.Secret}
			}
			if keep := g.backupKeep(volume); keep != nil {
				order.Keep[volume] = keep
			}
			decided[volume] = true
		}
	}
	return order
}

// backupKeep is the most that a volume's own units with Backup= ask to keep; nil: all backups.
func (g *Group) backupKeep(volume string) *registry.BackupKeep {
	most := &registry.BackupKeep{}
	for _, m := range g.Users(volume) {
		keep := m.Options.BackupKeep()
		if m.Options.Backup().Calendar != "" && keep == (unit.BackupKeep{}) {
			return nil
		}
		most.Daily, most.Weekly, most.Monthly = max(most.Daily, keep.Daily), max(most.Weekly, keep.Weekly), max(most.Monthly, keep.Monthly)
	}
	return most
}

// DataMax is the limit in bytes for all volumes together; 0: there is none.
func (g *Group) DataMax() int64 {
	var claims []space.Claim
	for _, m := range g.Members {
		claims = append(claims, space.Claim{Volumes: g.uses[m.Name], Bytes: m.Options.DataMax()})
	}
	return space.Limit(claims)
}

// DataFree is the free room in bytes that the volumes reserve; see [space.Demand].
func (g *Group) DataFree() (bytes int64) {
	for _, m := range g.Members {
		bytes = max(bytes, m.Options.DataFree())
	}
	return bytes
}

// Partition returns the groups of units that are to be placed, in the order of their first units.
// Global units belong to none. MachineOf= with a wildcard ties nothing, since any match will do.
func Partition(members []Member) (groups []*Group) {
	members = slices.DeleteFunc(slices.SortedFunc(slices.Values(members), byName), func(m Member) bool { return m.Options.Global })
	first := make([]int, len(members)) // an earlier member of the same group, or the member itself
	root := func(i int) int {
		for first[i] != i {
			first[i] = first[first[i]]
			i = first[i]
		}
		return i
	}
	tie := func(a, b int) {
		a, b = root(a), root(b)
		first[max(a, b)] = min(a, b)
	}
	byUnit, byVolume := map[unit.Name]int{}, map[string]int{}
	for i, m := range members {
		first[i], byUnit[m.Name] = i, i
	}
	for i, m := range members {
		for _, name := range m.Tied() {
			if other, known := byUnit[name]; known {
				tie(i, other)
			}
		}
		for _, volume := range m.shared() {
			if other, known := byVolume[volume]; known {
				tie(i, other)
			}
			byVolume[volume] = i
		}
	}
	parts := make([][]Member, len(members))
	for i, m := range members {
		parts[root(i)] = append(parts[root(i)], m)
	}
	for _, part := range parts {
		if len(part) > 0 {
			groups = append(groups, Of(part))
		}
	}
	return groups
}

func byName(a, b Member) int { return cmp.Compare(a.Name, b.Name) }

func sortedSet(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}
