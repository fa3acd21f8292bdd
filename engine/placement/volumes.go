package placement

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Volume is what placement knows of a named volume on a machine, or of a directory there that
// units write to; see unit.IsDirectory.
type Volume struct {
	Name  string
	Users []unit.Name // that had it
	Bytes uint64      // 0: not known
	Used  int64       // when a unit last began to use it; only compared
	// Of a directory: its machine has last seen no file in it; it is on a network file system.
	Empty, OnNetwork bool
	Missing          bool // the disk that has it is not mounted
}

// volume is a Volume on its machine.
type volume struct {
	Volume
	on     registry.MachineID
	owners int // how many of its users the cluster has, without those being destroyed
}

// volumes is the index of where data is, and who needs it.
type volumes struct {
	on        map[string]map[registry.MachineID]*volume // by name
	users     map[unit.Name]map[*volume]bool
	abandoned map[string]map[*volume]bool // by name, those without an owner
	// sharers are by name; see unit.Options.SharesVolume. They are true if their previous file
	// is known not to have named the volume.
	sharers  map[string]map[*member]bool
	held     map[string][]*volume                   // by name, those that are replicated; see HoldVolume
	back     map[string]registry.MachineID          // by name; see AdmitBack
	restores map[string]string                      // by name; see OfferRestore
	standbys map[registry.MachineID]map[string]bool // see SetStandby
	united   map[string][]string                    // by name; see SetUnited

	failsOver map[string]bool                                // by name; see SetFailsOver
	lost      map[string]map[registry.MachineID]lostLocation // by name; see SetLoss

	successions map[string]Succession // by set
}

func newVolumes() volumes {
	return volumes{
		standbys: map[registry.MachineID]map[string]bool{},
		on:       map[string]map[registry.MachineID]*volume{}, users: map[unit.Name]map[*volume]bool{},
		abandoned: map[string]map[*volume]bool{}, sharers: map[string]map[*member]bool{}, held: map[string][]*volume{},
		back: map[string]registry.MachineID{}, restores: map[string]string{}, united: map[string][]string{},
		successions: map[string]Succession{},
		failsOver:   map[string]bool{},
		lost:        map[string]map[registry.MachineID]lostLocation{},
	}
}

// SetVolume says what is known of a machine's volume.
func (c *Cluster) SetVolume(id registry.MachineID, to Volume) {
	c.DropVolume(id, to.Name)
	v := &volume{Volume: to, on: id}
	put(c.volumes.on, to.Name, id, v)
	for _, name := range to.Users {
		put(c.volumes.users, name, v, true)
		if u := c.units.get(name); u != nil && u.owns {
			v.owners++
		}
	}
	if v.owners == 0 {
		put(c.volumes.abandoned, to.Name, v, true)
	}
}

// DropVolume says that a machine hasn't got a volume.
func (c *Cluster) DropVolume(id registry.MachineID, name string) {
	v := c.volumes.on[name][id]
	if v == nil {
		return
	}
	drop(c.volumes.on, name, id)
	drop(c.volumes.abandoned, name, v)
	for _, user := range v.Users {
		drop(c.volumes.users, user, v)
	}
}

func put[K, L comparable, V any](to map[K]map[L]V, key K, at L, v V) {
	if to[key] == nil {
		to[key] = map[L]V{}
	}
	to[key][at] = v
}

func drop[K, L comparable, V any](from map[K]map[L]V, key K, at L) {
	if delete(from[key], at); len(from[key]) == 0 {
		delete(from, key)
	}
}

// setOwner notes whether a unit owns the volumes that it has used.
func (c *Cluster) setOwner(u *member, owns bool) {
	if u.owns == owns {
		return
	}
	u.owns = owns
	for s := range u.spots() {
		s.m.destroyed += int(flag(!owns)) - int(flag(owns))
	}
	for v := range c.volumes.users[u.name] {
		if owns {
			v.owners++
		} else {
			v.owners--
		}
		if v.owners == 0 {
			put(c.volumes.abandoned, v.Name, v, true)
		} else {
			drop(c.volumes.abandoned, v.Name, v)
		}
	}
}

// reshare moves a unit among the sharers of volumes, from those that its class names to those
// that another does.
func (c *Cluster) reshare(u *member, to *class) {
	if len(u.class.volumes)+len(to.volumes) == 0 {
		return
	}
	var had []string
	for name, shared := range u.listed(true) {
		if had = append(had, name); shared {
			drop(c.volumes.sharers, name, u)
		}
	}
	next := member{name: u.name, class: to}
	for name, shared := range next.listed(true) {
		if shared {
			put(c.volumes.sharers, name, u, u.class != c.blank && !slices.Contains(had, name))
		}
	}
}

// volumes yields the names of a unit's volumes and directories, and whether it shares each.
func (u *member) volumes() iter.Seq2[string, bool] { return u.listed(false) }

// listed is volumes. With all, it also yields the names that don't count now; see member.counts.
func (u *member) listed(all bool) iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		if u.class.options.Global { // each machine has its own
			return
		}
		for _, written := range u.class.volumes {
			name, _ := u.name.Expand(written) // it was tried before
			if !all && !u.counts(written, name) {
				continue
			}
			if !yield(name, u.class.options.SharesVolume(u.name, written)) {
				return
			}
		}
	}
}

// VolumeUsers returns the units that a change of volumes of that name concerns: those that
// had one, those that share it, and those that wait and want one. A directory concerns no unit
// that is where it should be, except by HostPath=.
func (c *Cluster) VolumeUsers(name string) []unit.Name {
	var found []unit.Name
	if !unit.IsDirectory(name) {
		for _, v := range c.volumes.on[name] {
			found = append(found, v.Users...)
		}
	} else if users := c.probes.needed[name]; users != nil {
		for u := range users.staying {
			found = append(found, u.name)
		}
	}
	for u := range c.volumes.sharers[name] {
		found = append(found, u.name)
	}
	for k, waiting := range c.parked {
		if len(k.volumes) == 0 {
			continue
		}
		for u := range waiting {
			for needed := range u.volumes() {
				if needed == name {
					found = append(found, u.name)
				}
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// copies returns the volumes of a name that hold a unit's data, the best first. Usually
// there is one at most:
//   - the primary's, if the volume is replicated;
//   - else the directory that it takes over in a release;
//   - else the one that the unit used last, if it has used any;
//   - else, if it shares the name, the one that others use. There are several if those keep one on
//     each machine, or if there are duplicates. Before there is any, it is a StateDirectory=;
//   - else one that a destroyed unit left.
func (c *Cluster) copies(u *member, name string, shared bool) []*volume {
	if v := c.heldCopy(name); v != nil {
		return []*volume{v}
	}
	if v := c.takenOverDirectory(u, name); v != nil {
		return []*volume{v}
	}
	if own := c.latest(name, maps.Keys(c.volumes.users[u.name])); own != nil {
		return []*volume{own}
	}
	if shared && !c.startsEmpty(u) {
		if found := c.current(name); len(found) > 0 {
			return found
		}
		return c.stateDirectory(u, name)
	}
	if left := c.inherited(u, name); left != nil {
		return []*volume{left}
	}
	return nil
}

// current returns the volumes of a name that no newer one has replaced. One whose unit is being
// destroyed comes first: that is a rename.
func (c *Cluster) current(name string) []*volume {
	var found []*volume
	for _, v := range c.volumes.on[name] {
		if c.exists(v) && !c.replaced(v) {
			found = append(found, v)
		}
	}
	passing := func(v *volume) byte {
		return flag(slices.ContainsFunc(v.Users, func(user unit.Name) bool {
			u := c.units.get(user)
			return u != nil && u.known && !u.owns
		}))
	}
	slices.SortFunc(found, func(a, b *volume) int { return cmp.Or(cmp.Compare(passing(b), passing(a)), byUse(a, b)) })
	return found
}

// replaced says that all units which had a volume have since used another of its name.
func (c *Cluster) replaced(v *volume) bool {
	return len(v.Users) > 0 && !slices.ContainsFunc(v.Users, func(user unit.Name) bool {
		u := c.units.get(user)
		return u != nil && u.class.options.Global || c.latest(v.Name, maps.Keys(c.volumes.users[user])) == v
	})
}

// inherited returns the volume of a name that a destroyed unit left for u; nil when there is
// none. An instance of a template looks for that of the same instance first. It takes no other
// instance's directory, which would draw all new instances to one machine.
func (c *Cluster) inherited(u *member, name string) *volume {
	left := c.volumes.abandoned[name]
	instance, ok := u.name.Instance()
	if !ok || len(left) == 0 {
		return c.latest(name, maps.Keys(left))
	}
	same := func(user unit.Name) bool { of, _ := user.Instance(); return of == instance }
	own := c.latest(name, func(yield func(*volume) bool) {
		for v := range left {
			if slices.ContainsFunc(v.Users, same) && !yield(v) {
				return
			}
		}
	})
	if own != nil || unit.IsDirectory(name) {
		return own
	}
	return c.latest(name, maps.Keys(left))
}

// latest returns the volume of a name that was used last; nil when there is none.
func (c *Cluster) latest(name string, among iter.Seq[*volume]) *volume {
	var best *volume
	for v := range among {
		if v.Name == name && c.exists(v) && (best == nil || byUse(v, best) < 0) {
			best = v
		}
	}
	return best
}

// byUse puts the volume that was used last first.
func byUse(a, b *volume) int { return cmp.Or(cmp.Compare(b.Used, a.Used), cmp.Compare(a.on, b.on)) }

// exists is false for a volume of a removed machine, which took its volumes with it.
func (c *Cluster) exists(v *volume) bool {
	m := c.machines[v.on]
	return m != nil && m.registered
}

// coFounders appends the units that share a volume with u which no machine has yet. They are
// placed as a group, or each would make a volume of its own. Units that are on several machines
// already are left there: they have volumes that nobody reports, such as docker's.
func (c *Cluster) coFounders(u *member, to []*member) []*member {
	for name, shared := range u.volumes() {
		sharers := c.volumes.sharers[name]
		if !shared || len(sharers) < 2 || c.latest(name, maps.Values(c.volumes.on[name])) != nil || scattered(sharers) {
			continue
		}
		to = slices.AppendSeq(to, maps.Keys(sharers))
	}
	return c.unitedFounders(u, to)
}

// scattered says whether sharers are on several machines. One that is only now getting the volume
// doesn't count.
func scattered(units map[*member]bool) bool {
	var first *machine
	for u, newly := range units {
		for s := range u.spots() {
			if s.leaving || newly && u.changed || !u.wanted || !s.m.registered {
				continue
			}
			if first = cmp.Or(first, s.m); first != s.m {
				return true
			}
		}
	}
	return false
}

// UnmadeVolumes returns the named volumes and directories of a unit that a machine has not reported.
func (c *Cluster) UnmadeVolumes(name unit.Name, id registry.MachineID) []string {
	var unmade []string
	if u := c.units.get(name); u != nil && len(u.class.volumes) > 0 && !c.startsEmpty(u) {
		for volume := range u.volumes() {
			if c.volumes.on[volume][id] == nil {
				unmade = append(unmade, volume)
			}
		}
	}
	return unmade
}

// MissingVolume returns a named volume or directory that a unit or its group needs, and that no machine
// is known to have; empty if there is none.
func (c *Cluster) MissingVolume(name unit.Name) string {
	u := c.units.get(name)
	if u == nil {
		return ""
	}
	for _, needy := range append(c.groupOf(u), u) {
		for volume, shared := range needy.volumes() {
			if !c.startsEmpty(needy) && len(c.copies(needy, volume, shared)) == 0 {
				return volume
			}
		}
		for _, path := range needy.class.options.DataPaths(needy.name) {
			if len(c.current(path)) == 0 {
				return path
			}
		}
	}
	return ""
}

// AwaitsPredecessor says that a unit which is being destroyed still has data open on a machine
// that this unit, or another of its group, is to use. After a rename, two databases would write to
// one directory.
func (c *Cluster) AwaitsPredecessor(name unit.Name, id registry.MachineID) bool {
	u, m := c.units.get(name), c.machines[id]
	if u == nil || m == nil || m.destroyed == 0 || len(c.volumes.on) == 0 {
		return false
	}
	leaves := func(other *member) bool { return other != nil && !other.owns && other.on(m) != nil }
	for _, heir := range append(c.groupOf(u), u) {
		if unit.MakesVolume(heir.name) && slices.ContainsFunc(c.requiring(heir, nil), leaves) {
			return true
		}
		for volume := range heir.volumes() {
			if v := c.volumes.on[volume][id]; v != nil && slices.ContainsFunc(v.Users, func(user unit.Name) bool { return leaves(c.units.get(user)) }) {
				return true
			}
		}
	}
	return false
}

// Successors returns the units that may have waited for this one to leave a machine; see
// [Cluster.AwaitsPredecessor].
func (c *Cluster) Successors(name unit.Name, id registry.MachineID) []unit.Name {
	gone, m := c.units.get(name), c.machines[id]
	if m == nil || len(c.volumes.users[name]) == 0 && (gone == nil || len(gone.class.requires) == 0) {
		return nil
	}
	var found []unit.Name
	for _, u := range m.units {
		if u.wanted && (len(u.class.volumes) > 0 || len(u.class.requires) > 0) {
			found = append(found, u.name)
		}
	}
	return found
}
