package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// RuleData keeps a unit off machines that haven't got the data of its volumes.
const RuleData = "data"

const reasonData = "its data is there"

// A unit stays with its data, unless it has Data=fresh. This file has the rule for named volumes, and adds
// to it the directories that can't follow (localdata.go) and the data that is lost (lostdata.go). For the
// paths of HostPath=, see hosts.go.

// dataSite is where a unit's data is.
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
	return c.siteOf(site.copies)
}

// siteOf finds the machines that have one of each list of copies.
func (c *Cluster) siteOf(copies [][]*volume) dataSite {
	site := dataSite{copies: copies}
	for _, v := range copies[0] {
		if !slices.ContainsFunc(copies[1:], func(others []*volume) bool { return copyOn(others, v.on) == nil }) {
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
		if unit.IsDirectory(apart.Name) { // no command moves a directory
			first, apart = apart, first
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

// dataMachines returns the machines that a unit prefers for its data, the best first.
func (c *Cluster) dataMachines(u *member) []*machine {
	if !c.mayHaveData(u) {
		return nil
	}
	machines := c.site(u).machines
	for _, v := range c.localData(u, nil) {
		machines = append(machines, c.machines[v.on])
	}
	for name := range u.volumes() {
		if v := c.inherited(u, name); v != nil && unit.IsDirectory(name) {
			machines = append(machines, c.machines[v.on])
		}
	}
	return machines
}

// Directory is a directory of a machine that a unit writes to.
type Directory struct{ Path, Hostname string }

// leftDirectories returns the local data that stays behind when a unit follows its primary to a machine.
func (c *Cluster) leftDirectories(u *member, to []*machine) []Directory {
	if len(to) != 1 {
		return nil
	}
	var left []Directory
	for _, l := range c.fates(u, to[0]) {
		isLeft := l.fate == staysBehind || l.fate == isCopied && c.isOccupied(l.volume, u, to[0])
		if isLeft && l.on != to[0].ID && c.followsPrimary(u) {
			left = append(left, Directory{l.Name, c.name(c.machines[l.on])})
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

// bound returns where the data is that a unit can neither take along nor do without; false if it may
// go anywhere.
func (c *Cluster) bound(u *member) (dataSite, bool) {
	site, bound := c.boundToVolumes(u)
	holding := c.holdingCopies(u)
	if len(holding) == 0 {
		return site, bound
	}
	for _, v := range holding {
		site.copies = append(site.copies, []*volume{v})
	}
	return c.siteOf(site.copies), true
}

// boundToVolumes is bound for named volumes alone.
func (c *Cluster) boundToVolumes(u *member) (dataSite, bool) {
	site := c.site(u)
	// A replicated .volume file starts only on its primary, whatever the units ask that require it.
	isHeld := len(site.copies) > 0 && unit.MakesVolume(u.name) && c.volumes.held[site.copies[0][0].Name] != nil
	return site, isHeld || len(site.copies) > 0 && !c.startsEmpty(u)
}

// IsDataLost says that a unit needs data that is not replicated, and only on lost or removed machines.
func (c *Cluster) IsDataLost(name unit.Name) bool {
	u := c.units.get(name)
	if u == nil {
		return false
	}
	if _, isLost := c.lossOf(u); isLost {
		return true
	}
	mayServe := func(v *volume) bool { return c.machines[v.on].State != Lost || len(c.volumes.held[v.Name]) > 0 }
	site, bound := c.bound(u)
	return bound && slices.ContainsFunc(site.copies, func(copies []*volume) bool { return !slices.ContainsFunc(copies, mayServe) })
}

// hasData says whether u would have all its data on m.
func (c *Cluster) hasData(k *checks, u *member, m *machine) bool {
	if l, isLost := c.lossOf(u); isLost {
		return k.add(RuleData, l.refusal())
	}
	if path := c.occupied(u)[m]; path != "" && !k.add(registry.RuleNoData, occupiedText(path)) {
		return false
	}
	site, bound := c.bound(u)
	if k.withData { // its named volumes would come, and nothing else
		isHere := !slices.ContainsFunc(c.holdingCopies(u), func(v *volume) bool { return v.on != m.ID })
		bound = bound && !isHere
	}
	return !bound || slices.Contains(site.machines, m) || k.add(RuleData, c.describeSite(site))
}

func occupiedText(path string) string { return "has another unit's data in " + path }

// keepsData is hasData for a machine that u is on. A unit that runs there has its data there: it
// isn't stopped because of another copy. Only a new version that names a volume which the
// machine hasn't got has to go. Local data expels no unit: it is on m, or the unit waits there for it.
func (c *Cluster) keepsData(k *checks, u *member, m *machine) bool {
	if u.changed {
		// A new version names no image's volume, so a lost one is a leftover from an earlier stay.
		if l, isLost := c.lossOf(u); isLost && !implicit.Is(l.Name) {
			return k.add(RuleData, l.refusal())
		}
	}
	site, bound := c.boundToVolumes(u)
	if !bound || k.withData || slices.Contains(site.machines, m) {
		return true
	}
	if c.heldElsewhere(site, m) {
		return k.add(RuleData, c.describeSite(site))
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
	return k.add(RuleData, c.describeSite(site))
}

// toData limits the search to where the unit's data is. It returns false if no machine
// qualifies.
func (s *search) toData(u *member) bool {
	if _, isLost := s.c.lossOf(u); isLost {
		return false
	}
	for m := range s.c.occupied(u) {
		s.own = append(s.own, m.slot)
	}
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
	if l, isLost := r.c.lossOf(r.u); isLost {
		r.add(RuleData, l.refusal(), r.ready)
		r.noteHome(problem{RuleData, l.refusal()}, l.on, "")
		return
	}
	for m, path := range r.c.occupied(r.u) {
		if r.ready.has(m.slot) {
			r.one(registry.RuleNoData, occupiedText(path), m)
		}
	}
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
	if said[i].Volume == "" { // it was lost with a removed machine
		return said[i].Detail, true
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
		// HostPath= comes first: adding it restarts the unit, whose later writes a copy would lack.
		text += "; to move the unit: deploy it with HostPath=" + said[i].Volume + ", then stop it, copy that directory " +
			"to another machine, and run clusterctl move UNIT MACHINE; if the files are disposable, set Data=fresh"
	case drained:
		text += "; to move the data: clusterctl volume move " + said[i].Volume + " MACHINE --stop"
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
