package placement

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// A unit whose data was on a removed machine gets no other machine until that data is restored, or an
// operator gives it up, which deletes the entry.

// lostLocation is a volume or directory of a removed machine.
type lostLocation struct {
	*registry.LostVolume
	on registry.MachineID
}

// SetLoss says what was lost with a removed machine; nil: nothing.
func (c *Cluster) SetLoss(id registry.MachineID, loss *registry.Loss) {
	for name := range c.volumes.lost {
		drop(c.volumes.lost, name, id)
	}
	for _, v := range loss.GetVolumes() {
		put(c.volumes.lost, v.Name, id, lostLocation{v, id})
	}
}

// loseData lets a simulation lose the data of a machine that it is about to remove.
func (t *trial) loseData(id registry.MachineID) {
	c := t.c
	if t.lost == nil {
		t.lost = c.volumes.lost
		c.volumes.lost = map[string]map[registry.MachineID]lostLocation{}
		for name, on := range t.lost {
			c.volumes.lost[name] = maps.Clone(on)
		}
	}
	for name, on := range c.volumes.on {
		v := on[id]
		if v == nil || v.OnNetwork {
			continue
		}
		l := &registry.LostVolume{Name: name, Hostname: c.name(c.machines[id]), UsedUnixMs: v.Used}
		for _, user := range v.Users {
			l.Units = append(l.Units, string(user))
		}
		put(c.volumes.lost, name, id, lostLocation{l, id})
	}
}

// lossOf returns data that a unit would miss on every machine.
func (c *Cluster) lossOf(u *member) (_ lostLocation, isLost bool) {
	if len(c.volumes.lost) == 0 || u.class.options.Global || c.startsEmpty(u) {
		return lostLocation{}, false
	}
	needs := maps.Collect(u.volumes())
	for _, path := range u.class.options.DataPaths(u.name) {
		needs[path] = false
	}
	for name := range c.volumes.lost {
		_, isNamed := needs[name]
		_, becomesVolume := needs[unit.StateVolume(name)]
		if !isNamed && (implicit.IsOf(name, string(u.name)) || becomesVolume) {
			needs[name] = false
		}
	}
	for _, name := range slices.Sorted(maps.Keys(needs)) {
		for _, id := range slices.Sorted(maps.Keys(c.volumes.lost[name])) {
			if l := c.volumes.lost[name][id]; c.misses(u, l, needs[name]) {
				return l, true
			}
		}
	}
	return lostLocation{}, false
}

// misses says that a lost copy had the data of u, and that no other copy has taken its place.
func (c *Cluster) misses(u *member, l lostLocation, shared bool) bool {
	if !shared && !slices.Contains(l.Units, string(u.name)) && !c.isHeir(u, l) {
		return false
	}
	if isLocal := unit.IsDirectory(l.Name) || implicit.Is(l.Name); isLocal && c.hasStandbyLeft(u) {
		return false
	}
	replaces := func(v *volume) bool {
		return len(c.volumes.held[v.Name]) > 0 || l.IsReplacedBy(v.on == l.on, v.Used)
	}
	return !slices.ContainsFunc(c.copies(u, l.Name, shared), replaces)
}

// hasStandbyLeft says that a unit follows the primary of a volume which has outlived the removal.
func (c *Cluster) hasStandbyLeft(u *member) bool {
	site, _ := c.boundToVolumes(u)
	return c.followsPrimary(u) && len(site.copies) > 0
}

// isHeir says that u would have got a lost copy from a destroyed unit; see [Cluster.inherited].
func (c *Cluster) isHeir(u *member, l lostLocation) bool {
	instance, _ := u.name.Instance()
	isAlike := len(l.Units) == 0
	for _, name := range l.Units {
		if other := c.units.get(unit.Name(name)); other != nil && other.owns {
			return false
		}
		of, _ := unit.Name(name).Instance()
		isAlike = isAlike || of == instance
	}
	hasOwn := c.latest(l.Name, maps.Keys(c.volumes.users[u.name])) != nil
	return isAlike && !hasOwn && !implicit.Is(l.Name)
}

// refusal says why a unit that misses l gets no machine.
func (l lostLocation) refusal() string {
	return "its data (" + l.Name + ") was lost when " + l.Hostname + " was removed; restore it, " +
		"or start without it: clusterctl volume promote " + phrase.ShellWord(l.Name)
}
