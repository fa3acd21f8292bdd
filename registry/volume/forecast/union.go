package forecast

import (
	"fmt"
	"path"
	"slices"

	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// obstacle is why the volumes of an application with confirm=always can't be one dataset with a standby.
type obstacle struct {
	key      string // the setting that causes it
	units    [2]unit.Name
	why, fix string
	volumes  []string // whose exemption would help
}

// checkUnion judges the one group of an application with confirm=always.
func (j *confirmJudge) checkUnion(g *group.Group) {
	was := &group.Group{}
	if !j.isNew && len(j.was.groups) > 0 {
		was = j.was.groups[0]
	}
	known := j.obstacles(j.before, was)
	for _, o := range j.obstacles(j.after, g) {
		if slices.ContainsFunc(known, func(old obstacle) bool { return old.key == o.key && old.units == o.units }) {
			continue
		}
		text := "keeps all replicated volumes on one machine and its standby, but " + o.why + "; " + o.fix
		if own := without(j.visible(o.volumes), j.is.With.Names()); len(own) > 0 && len(o.volumes) < len(g.Volumes) {
			_, word := j.exemption(own)
			text += ", or, if a failover may lose these writes, add " + SuggestedMaxLoss + " to their units and write " + word
		}
		j.object(true, j.rule, j.visible(g.Volumes), text)
		return
	}
	if !j.checkRegrouping(g) {
		return
	}
	j.noteSharing(was, g)
	j.notePauses(was, g)
	if stores := j.visible(j.news(j.is.stores, j.was.stores)); len(stores) > 0 {
		j.say(remark("unconfirmed", j.subject()+" does not wait for @@", "", ": a store with Quorum= replicates itself"), stores)
	}
}

// called names a unit, if the caller may know it.
func (j *confirmJudge) called(u Unit) string {
	if j.Hides(u.Set) {
		return "a unit of another application"
	}
	return string(u.Name)
}

func (j *confirmJudge) obstacles(s survey, g *group.Group) (found []obstacle) {
	parts := g.Parts()
	for i, part := range parts {
		for _, m := range part.Users(part.Volumes...) {
			if m.Options.MachineID != "" {
				why := "MachineID= pins " + j.called(s.units[m.Name])
				found = append(found, obstacle{"MachineID", [2]unit.Name{m.Name}, why, "use Prefer= instead", part.Volumes})
			}
		}
		for _, earlier := range parts[:i] {
			if o := j.between(s, earlier, part); o.key != "" {
				found = append(found, o)
				break
			}
		}
	}
	for _, part := range parts {
		if part.DataMax() == 0 && g.DataMax() > 0 {
			why := "a DataMax= would then also limit the data of " + j.programs(s, part.Users(part.Volumes...))
			found = append(found, obstacle{key: "DataMax", units: [2]unit.Name{part.Members[0].Name}, why: why,
				fix: "give each volume a DataMax=, since they add up, or none"})
		}
	}
	fitsNowhere := func(g *group.Group) bool { return j.countFitting(s, g) == 0 }
	if fitsNowhere(g) && !slices.ContainsFunc(parts, fitsNowhere) {
		why := "no machine has the metadata and the memory for " + j.programs(s, g.Members) + " together"
		found = append(found, obstacle{key: "MachineMetadata", why: why, fix: "change their MachineMetadata= or their limits"})
	}
	return found
}

// between returns what keeps two groups off one machine; its key is empty if nothing does.
func (j *confirmJudge) between(s survey, first, second *group.Group) obstacle {
	for _, one := range first.Members {
		for _, other := range second.Members {
			a := s.units[one.Name]
			b := s.units[other.Name]
			o := exclusion(a, b)
			if o.key == "" {
				continue
			}
			o.units = [2]unit.Name{a.Name, b.Name}
			o.why = j.called(a) + " and " + j.called(b) + " " + o.why
			o.volumes = second.Volumes
			if areReplicas(a, b) {
				o.volumes = s.volumesOfReplicas(a)
			}
			return o
		}
	}
	return obstacle{}
}

func exclusion(a, b Unit) obstacle {
	switch {
	case a.Options.Quorum() != "" && a.Options.Quorum() == b.Options.Quorum() && a.Set == b.Set:
		return obstacle{key: "Quorum", why: "are members of one store", fix: "tie no covered volume to them"}
	case areReplicas(a, b):
		return obstacle{key: "Instances", why: "are replicas with volumes of their own",
			fix: "run only one, or give them Quorum= if they replicate themselves"}
	case matchesUnit(a.Options.Conflicts, b.Name), matchesUnit(b.Options.Conflicts, a.Name):
		return obstacle{key: "Conflicts", why: "exclude each other", fix: "take that Conflicts= out"}
	case matchesUnit(a.Options.Replaces, b.Name), matchesUnit(b.Options.Replaces, a.Name):
		return obstacle{key: "Replaces", why: "exclude each other", fix: "take that Replaces= out"}
	}
	for _, port := range a.ports {
		if slices.ContainsFunc(b.ports, port.Clashes) {
			return obstacle{key: "Port", why: fmt.Sprintf("both want port %s", port), fix: "give one another port"}
		}
	}
	return obstacle{}
}

func matchesUnit(patterns []string, name unit.Name) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matches, _ := path.Match(pattern, string(name)) // it was checked with the file
		return matches
	})
}

// areReplicas says that two units are instances of a template, or of a compose service.
func areReplicas(a, b Unit) bool {
	isOneService := a.service != "" && a.service == b.service && a.Set == b.Set
	return !unit.MakesVolume(a.Name) && (isOneService || family(a.Name) == family(b.Name))
}

func (s survey) volumesOfReplicas(of Unit) (volumes []string) {
	for _, g := range s.groups {
		for _, part := range g.Parts() {
			if slices.ContainsFunc(part.Members, func(m group.Member) bool { return areReplicas(of, s.units[m.Name]) }) {
				volumes = append(volumes, part.Volumes...)
			}
		}
	}
	return volumes
}

// countFitting counts the machines that could run a whole group if they ran nothing else.
func (j *confirmJudge) countFitting(s survey, g *group.Group) (n int) {
	for _, machine := range j.Machines {
		var unmetKeys int
		var memoryBytes uint64
		for _, m := range g.Members {
			unmetKeys += unmet(m.Options.Requirements, machine)
			memoryBytes += s.units[m.Name].memory.Of(machine.MemoryBytes)
		}
		hasRoom := machine.MemoryBytes == 0 || memoryBytes <= machine.MemoryBytes
		if unmetKeys == 0 && hasRoom {
			n++
		}
	}
	return n
}

func (j *confirmJudge) programs(s survey, members []group.Member) string {
	var names []string
	for _, m := range members {
		if !unit.MakesVolume(m.Name) || len(members) == 1 {
			names = append(names, j.called(s.units[m.Name]))
		}
	}
	return phrase.SomeOf(sortedSet(names))
}

// checkRegrouping refuses, and returns false, if the default alone would restart units: a route that has
// served without waiting begins to wait, and the volumes of its application are apart.
func (j *confirmJudge) checkRegrouping(g *group.Group) bool {
	former, existed := j.before.units[j.routed.Name]
	getsDefault := existed && !former.ConfirmsByDefault && former.Options.Routing().Serves()
	hasChosen := func(u Unit) bool { return u.Options.Routing().ConfirmsAlways() }
	if !getsDefault || !j.Defined[j.routed.Name] || slices.ContainsFunc(j.is.own, hasChosen) {
		return true
	}
	var datasets []string
	for _, volume := range g.Volumes {
		datasets = append(datasets, j.Stored[volume].Dataset)
	}
	if len(without(sortedSet(datasets), []string{""})) < 2 {
		return true
	}
	words := "confirm=always"
	if uncovered := slices.Concat(j.is.plain, j.visible(j.is.foreign)); len(uncovered) > 0 {
		_, exception := j.exemption(uncovered)
		words += " " + exception
	}
	volumes := j.visible(g.Volumes)
	j.object(true, j.rule, volumes, fmt.Sprintf("now waits for the standby, which brings %s together on one machine, "+
		"and may restart %s; to do that, write %s; to keep them apart, write confirm=replicated",
		phrase.SomeOf(volumes), j.programs(j.after, g.Users(g.Volumes...)), words))
	return false
}

// noteSharing says which units come together, and whether some restart for that.
func (j *confirmJudge) noteSharing(was, g *group.Group) {
	if len(g.Parts()) < 2 || len(without(g.Volumes, was.Volumes)) == 0 {
		return
	}
	text := "@@ are replicated together for " + j.subject() + ", so " + j.programs(j.after, g.Members) + " share a machine"
	var existing, datasets []string
	for _, volume := range g.Volumes {
		if stored, exists := j.Stored[volume]; exists {
			existing = append(existing, volume)
			datasets = append(datasets, stored.Dataset)
		}
	}
	if len(existing) < 2 || len(sortedSet(datasets)) == 1 && datasets[0] != "" {
		j.say(remark("united", text, "", ""), j.visible(g.Volumes))
		return
	}
	rest := "; " + j.programs(j.after, g.Users(existing...)) + " may restart, and writes pause until the data is together"
	j.say(warning("united", text, "", rest), j.visible(g.Volumes))
}

// notePauses says when the application takes no writes, and refuses a route that would never take one.
func (j *confirmJudge) notePauses(was, g *group.Group) {
	machines := min(j.countFitting(j.after, g), 3)
	isNews := was.Copies != g.Copies || machines != min(j.countFitting(j.before, was), 3)
	begin := "with " + j.subject() + ", "
	switch volumes := j.visible(g.Volumes); {
	case !isNews, j.OnlyFiles:
	case machines < 2:
		j.object(!j.RolledBack[j.routed.Name], j.rule, volumes, "would take no write, because no machine can keep a standby of "+
			phrase.SomeOf(volumes)+"; add one that has btrfs-progs and fits the units, or write confirm=replicated "+
			"to take writes on one machine until then")
	case machines == 2:
		j.say(remark("confirm-pauses", begin+"writes pause after the death of a machine with @@", "",
			" until it returns or is confirmed dead; a third machine avoids that, and so does confirm=replicated"), volumes)
	case g.Copies == 2:
		j.say(remark("confirm-pauses", begin+"writes pause after the death of a machine with @@", "",
			" until a new copy is complete; Copies=3 avoids that"), volumes)
	}
}
