package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// RuleData keeps a unit off machines that haven't got the data of its volumes.
const RuleData = "data"

const reasonData = "its data is there"

// A unit stays with its named volumes, unless it has Data=fresh. It only prefers the machine that
// has its directories: they may be on a shared file system, or be the same on all machines. For
// those of HostPath=, see hosts.go.

// dataSite is where a unit's named volumes are.
type dataSite struct {
	copies   [][]*volume // for each volume that exists, as from Cluster.copies
	machines []*machine  // that have a copy of each, the best first
}

// site finds a unit's named volumes.
func (c *Cluster) site(u *member) dataSite {
	var site dataSite
	if len(u.class.volumes) == 0 || len(c.volumes.on)+len(c.volumes.held) == 0 {
		return site
	}
	for name, shared := range u.volumes() {
		if unit.IsDirectory(name) {
			continue
		}
		if copies := c.copies(u, name, shared); len(copies) > 0 {
			site.copies = append(site.copies, copies)
		}
	}
	if len(site.copies) == 0 {
		return c.unitedSite(u)
	}
	for _, v := range site.copies[0] {
		if !slices.ContainsFunc(site.copies[1:], func(copies []*volume) bool { return copyOn(copies, v.on) == nil }) {
			site.machines = append(site.machines, c.machines[v.on])
		}
	}
	return site
}

func copyOn(copies []*volume, id registry.MachineID) *volume {
	if i := slices.IndexFunc(copies, func(v *volume) bool { return v.on == id }); i >= 0 {
		return copies[i]
	}
	return nil
}

// describeSite says where data is, to the machines that haven't got it.
func (c *Cluster) describeSite(site dataSite) string {
	var names []string
	if len(site.machines) == 0 {
		first := site.copies[0][0]
		apart := first
		for _, copies := range site.copies {
			names = append(names, copies[0].Name+" on "+c.name(c.machines[copies[0].on]))
			if apart == first && copyOn(copies, first.on) == nil {
				apart = copies[0]
			}
		}
		return fmt.Sprintf("its data is on several machines: %s; move it to one machine: clusterctl volume move %s %s",
			strings.Join(names, ", "), apart.Name, c.name(c.machines[first.on]))
	}
	home, size := site.machines[0], uint64(0)
	for _, copies := range site.copies {
		v := copyOn(copies, home.ID)
		names, size = append(names, v.Name), size+v.Bytes
	}
	if size > 0 {
		names = append(names, phrase.SizeBound(size, true))
	}
	return "its data (" + strings.Join(names, ", ") + ") is on " + c.name(home)
}

// directories returns where a unit's directories are, for those that exist.
func (c *Cluster) directories(u *member) []*volume {
	if !c.mayHaveData(u) || len(c.volumes.on) == 0 {
		return nil
	}
	var found []*volume
	for name := range u.volumes() {
		if unit.IsDirectory(name) {
			found = append(found, c.copies(u, name, false)...)
		}
	}
	return append(found, c.implicitVolumes(u)...)
}

func (c *Cluster) mayHaveData(u *member) bool {
	return len(u.class.volumes) > 0 || len(c.volumes.users[u.name]) > 0
}

// ImplicitVolumesOf returns the names of the volumes that machines have made for a unit's image.
func (c *Cluster) ImplicitVolumesOf(name unit.Name) (names []string) {
	for v := range c.volumes.users[name] {
		if implicit.IsOf(v.Name, string(name)) {
			names = append(names, v.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// implicitVolumes returns the latest copies of the volumes that machines have made for a unit's
// image. They count as directories, unless the unit's file names them.
func (c *Cluster) implicitVolumes(u *member) (found []*volume) {
	used := c.volumes.users[u.name]
	for v := range used {
		if u.class.options.Global || !implicit.Is(v.Name) {
			continue
		}
		_, isNamed := maps.Collect(u.volumes())[v.Name]
		if !isNamed && c.latest(v.Name, maps.Keys(used)) == v {
			found = append(found, v)
		}
	}
	slices.SortFunc(found, func(a, b *volume) int { return cmp.Or(byUse(a, b), cmp.Compare(a.Name, b.Name)) })
	return found
}

// dataMachines returns the machines that a unit prefers for its data, the best first.
func (c *Cluster) dataMachines(u *member) []*machine {
	if !c.mayHaveData(u) {
		return nil
	}
	machines := c.site(u).machines
	for _, v := range c.directories(u) {
		machines = append(machines, c.machines[v.on])
	}
	return machines
}

// Directory is a directory of a machine that a unit writes to.
type Directory struct{ Path, Hostname string }

// leftDirectories returns the directories that stay behind when a unit goes to a machine.
func (c *Cluster) leftDirectories(u *member, to []*machine) []Directory {
	if len(to) != 1 {
		return nil
	}
	var left []Directory
	carried := c.carried(u, to[0])
	for _, v := range c.directories(u) {
		isUnused := implicit.Is(v.Name) && (v.Bytes == 0 || u.class.options.Fresh)
		follows := slices.ContainsFunc(carried, func(other *volume) bool { return isWithin(v.Name, other.Name) })
		if v.on != to[0].ID && !isUnused && !follows {
			left = append(left, Directory{v.Name, c.name(c.machines[v.on])})
		}
	}
	return left
}

// startsEmpty says whether a unit may do without its data: by its own Data=fresh, or by
// that of a unit which requires it, as a unit does that uses a volume from a .volume
// file.
func (c *Cluster) startsEmpty(u *member) bool {
	return u.class.options.Fresh || len(c.ties) > 0 && slices.ContainsFunc(c.requiring(u, nil), func(by *member) bool { return by.class.options.Fresh })
}

// bound is site for a unit that can't do without its data; false if it may go anywhere.
func (c *Cluster) bound(u *member) (dataSite, bool) {
	site := c.site(u)
	// A replicated .volume file starts only on its holder, whatever the units ask that require it.
	isHeld := len(site.copies) > 0 && unit.MakesVolume(u.name) && c.volumes.held[site.copies[0][0].Name] != nil
	return site, isHeld || len(site.copies) > 0 && !c.startsEmpty(u)
}

// IsDataLost says that a unit needs a volume that is not replicated, and only on lost machines.
func (c *Cluster) IsDataLost(name unit.Name) bool {
	u := c.units.get(name)
	if u == nil {
		return false
	}
	mayServe := func(v *volume) bool { return c.machines[v.on].State != Lost || len(c.volumes.held[v.Name]) > 0 }
	site, bound := c.bound(u)
	return bound && slices.ContainsFunc(site.copies, func(copies []*volume) bool { return !slices.ContainsFunc(copies, mayServe) })
}

// hasData says whether u's data is on m, if there is any.
func (c *Cluster) hasData(k *checks, u *member, m *machine) bool {
	site, bound := c.bound(u)
	return !bound || k.withData || slices.Contains(site.machines, m) || k.add(RuleData, c.describeSite(site))
}

// keepsData is hasData for a machine that u is on. A unit that runs there has its data there: it
// isn't stopped because of another copy. Only a new version that names a volume which the
// machine hasn't got has to go.
func (c *Cluster) keepsData(k *checks, u *member, m *machine) bool {
	site, bound := c.bound(u)
	if !bound {
		return true
	}
	if c.heldElsewhere(site, m) {
		return c.hasData(k, u, m)
	}
	complete := !slices.ContainsFunc(site.copies, func(copies []*volume) bool { return c.volumes.on[copies[0].Name][m.ID] == nil })
	runs := func(u *member) bool {
		if u.name.Type() == "timer" && !complete { // its next run would make an empty volume
			return false
		}
		return (u.launched && !u.stopped || u.active) && !unit.MakesVolume(u.name)
	}
	if (complete || !u.changed) && (runs(u) || len(c.ties) > 0 && slices.ContainsFunc(c.requiring(u, nil), runs)) {
		return true
	}
	return c.hasData(k, u, m)
}

// toData limits the search to where the unit's data is. It returns false if no machine
// qualifies.
func (s *search) toData(u *member) bool {
	site, bound := s.c.bound(u)
	if !bound {
		return true
	}
	var homes set
	for _, m := range site.machines {
		homes.add(m.slot)
	}
	s.within(&homes)
	return homes.n > 0
}

// data adds the refusal of machines that don't have the unit's data.
func (r *refusals) data() {
	site, bound := r.c.bound(r.u)
	if !bound {
		return
	}
	others, home := r.ready.clone(), registry.MachineID("")
	for _, m := range site.machines {
		others.remove(m.slot)
		home = cmp.Or(home, m.ID)
	}
	detail := r.c.describeSite(site)
	r.add(RuleData, detail, &others)
	r.noteHome(problem{RuleData, detail}, home, site.copies[0][0].Name)
}

// explainData puts refusals in words when one of them is that the data is elsewhere.
// What counts then is why the machine that has the data refuses the unit.
func (c *Cluster) explainData(said []Refusal) (text string, ok bool) {
	i := slices.IndexFunc(said, func(r Refusal) bool { return r.Rule == RuleData })
	if i < 0 {
		return "", false
	}
	home := said[i].Home
	var why []string
	drained, elsewhere := false, registry.MachineID("")
	volume := said[i].Volume
	for _, r := range said {
		if r.Rule == RuleData && slices.Contains(r.Machines, home) {
			why = append(why, "which lacks other data: "+r.Detail)
			if elsewhere = r.Home; unit.IsDirectory(volume) {
				volume, elsewhere = r.Volume, home
			}
		} else if slices.Contains(r.Machines, home) {
			why = append(why, relativeClause(r))
			drained = drained || r.Rule == RuleDrain
		}
	}
	if text = said[i].Detail; len(why) > 0 {
		text += ", " + strings.Join(why, ", and ")
	}
	isLost := c.machines[home] != nil && c.machines[home].State == Lost
	switch restore := c.restoreCommand(said[i].Volume); {
	case isLost && restore != "":
		text += "; to go on from its backup: " + restore
	case isLost:
		// Not Data=fresh: with it, the unit would start empty each time its machine is away.
		name := c.name(c.machines[home])
		text += "; if " + name + " is permanently lost, and this data with it: clusterctl machine remove " + name
	case c.machines[elsewhere] != nil && !unit.IsDirectory(volume):
		text += "; to bring them together: clusterctl volume move " + volume + " " + c.name(c.machines[elsewhere])
	case drained && unit.IsDirectory(said[i].Volume):
		text += "; to move the unit: stop it, copy " + said[i].Volume + " to another machine, then clusterctl move UNIT MACHINE"
	case drained:
		text += "; to move the data: clusterctl volume move " + said[i].Volume + " MACHINE"
	}
	return text, true
}

// relativeClause words a refusal so that it can follow its machine's name.
func relativeClause(r Refusal) string {
	switch r.Rule {
	case RulePorts:
		return "where " + r.Detail
	case RuleMachineOf:
		return "while " + r.Detail
	}
	return "which " + r.Detail
}
