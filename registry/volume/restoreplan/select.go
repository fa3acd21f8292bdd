package restoreplan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Application is volumes that are restored together or not at all.
type Application struct {
	Name    string // as in [volumecalls.Application]
	Volumes []Volume
}

// Volume is to get a backup of the volume Of, which is in the dataset Source.
type Volume struct {
	Name, Of string
	Source   status.Dataset
	Required bool // it was asked for by name, so it is an error if it has no backup
}

// Secret names the repository that has the backups.
func (v Volume) Secret() string { return v.Source.Backup.For(v.Of).GetSecret() }

type selector struct {
	p        *status.Snapshot
	datasets map[string]status.Dataset
	named    map[unit.Name][]string // the volumes of each unit that has any
	sets     map[unit.Name]string
	notes    []string
}

// Select returns at least one application, unless q.MayBeEmpty, and notes about the volumes that it leaves out.
func Select(p *status.Snapshot, q volumecalls.RestoreQuery) (all []Application, notes []string, err error) {
	s := &selector{p: p, datasets: status.Datasets(p.View), named: map[unit.Name][]string{}, sets: map[unit.Name]string{}}
	for name, u := range p.UnitRecords.Stored() {
		if volumes := volumestatus.VolumesOf(p).NamedBy(name); len(volumes) > 0 {
			s.named[name], s.sets[name] = volumes, u.Set
		}
	}
	if err := s.check(q); err != nil {
		return nil, nil, err
	}
	switch {
	case q.All:
		all = s.everything()
	case q.From != "":
		all = []Application{s.copyOf(q.Set, q.From)}
	case q.Set != "":
		all = []Application{s.application("--set "+q.Set, s.restorableFor(p.Apps.Units(q.Set)))}
	case len(q.Units) > 0:
		all = []Application{s.application(phrase.Join(q.Units, " "), s.restorableFor(q.Units))}
	default:
		all = []Application{s.application(strings.Join(q.Volumes, " "), sortedSet(q.Volumes))}
		for i := range all[0].Volumes {
			all[0].Volumes[i].Required = true
		}
	}
	all = slices.DeleteFunc(all, func(a Application) bool { return len(a.Volumes) == 0 })
	if len(all) == 0 && !q.MayBeEmpty {
		return nil, nil, api.Conflict("%s; see clusterctl help backups", strings.Join(append([]string{"there is no volume to restore"}, s.notes...), "; "))
	}
	return all, s.notes, nil
}

func (s *selector) check(q volumecalls.RestoreQuery) error {
	given := slices.DeleteFunc([]bool{q.All, q.Set != "", len(q.Units) > 0, len(q.Volumes) > 0}, func(is bool) bool { return !is })
	switch {
	case len(given) != 1, q.From != "" && q.Set == "":
		return api.BadRequest("a restore needs exactly one of set, units, volumes and all; from needs set")
	case q.From != "" && q.From == q.Set:
		return api.BadRequest("--from names the application itself; leave it out to restore %s from its own backups", q.Set)
	}
	for _, set := range []string{q.Set, q.From} {
		if set != "" && len(s.p.Apps.Units(set)) == 0 {
			return api.NotFound("the cluster has no application %s; apply it first, or see clusterctl list-units", set)
		}
	}
	return nil
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(name string) bool { return slices.Contains(b, name) })
}

func (s *selector) volumesOf(units []unit.Name) (volumes []string) {
	for _, name := range units {
		volumes = append(volumes, s.named[name]...)
	}
	return sortedSet(volumes)
}

// restorableFor returns the volumes of some units with their siblings, except those of other sets.
// Such a volume is restored only if it is lost, since its dataset comes back as a whole.
func (s *selector) restorableFor(units []unit.Name) []string {
	var sets []string
	for _, name := range units {
		sets = append(sets, s.p.Apps.SetOf(name))
	}
	whyForeign := map[string]string{}
	for _, v := range volumestatus.VolumesOf(s.p).WithSets() {
		whyForeign[v.Name] = cmp.Or(whyForeign[v.Name], v.WhyForeign(sets...))
	}
	return slices.DeleteFunc(s.withSiblings(s.volumesOf(units)), func(volume string) bool {
		isLost := s.isBackedUp(volume) && volumestatus.ReplicationOf(s.p).LacksCopies(s.datasets[volume])
		if whyForeign[volume] == "" || isLost {
			return false
		}
		s.leaveOut(volume, "%s", whyForeign[volume])
		return true
	})
}

// withSiblings adds the other volumes of the units that share one, and all that were lost with one.
func (s *selector) withSiblings(volumes []string) []string {
	for had := -1; had != len(volumes); volumes = sortedSet(volumes) {
		had = len(volumes)
		for _, name := range volumes {
			d := s.datasets[name]
			for _, user := range d.GetUsers() {
				if own := s.named[unit.Name(user)]; slices.Contains(own, name) || volumestatus.ReplicationOf(s.p).LacksCopies(d) {
					volumes = append(volumes, own...)
				}
			}
		}
	}
	return volumes
}

func (s *selector) isBackedUp(volume string) bool {
	d := s.datasets[volume]
	return d.GetBackup() != nil && !d.Removed
}

func (s *selector) leaveOut(volume, format string, args ...any) {
	s.notes = append(s.notes, "volume "+volume+" is left out: "+fmt.Sprintf(format, args...))
}

func (s *selector) application(name string, volumes []string) Application {
	a := Application{Name: name}
	for _, volume := range volumes {
		if s.isBackedUp(volume) {
			a.Volumes = append(a.Volumes, Volume{Name: volume, Of: volume, Source: s.datasets[volume]})
		} else {
			s.leaveOut(volume, "no unit on a machine asks for its backups with Backup=")
		}
	}
	return a
}

// everything makes an application of each set and each other unit. Those that share a dataset become
// one, since a dataset has one operation at a time.
func (s *selector) everything() (all []Application) {
	var groups [][]unit.Name
	for _, name := range slices.Sorted(maps.Keys(s.named)) {
		group, near := []unit.Name{name}, slices.Clone(s.named[name])
		for _, volume := range s.named[name] {
			near = append(near, s.datasets[volume].GetVolumes()...)
		}
		isTied := func(other unit.Name) bool {
			return s.sets[name] != "" && s.sets[name] == s.sets[other] || overlap(near, s.named[other])
		}
		var apart [][]unit.Name
		for _, other := range groups {
			if slices.ContainsFunc(other, isTied) {
				group = append(group, other...)
			} else {
				apart = append(apart, other)
			}
		}
		groups = append(apart, group)
	}
	for _, group := range groups {
		slices.Sort(group)
		name, set := phrase.Join(group, " "), s.sets[group[0]]
		if set != "" && !slices.ContainsFunc(group, func(u unit.Name) bool { return s.sets[u] != set }) {
			name = "--set " + set
		}
		all = append(all, s.application(name, s.volumesOf(group)))
	}
	return all
}

// copyOf pairs the volumes of a set with those of another.
func (s *selector) copyOf(set, from string) Application {
	a, theirs := Application{Name: "--set " + set + " --from " + from}, s.volumesOf(s.p.Apps.Units(from))
	for _, volume := range s.volumesOf(s.p.Apps.Units(set)) {
		switch of := counterpart(volume, set, from, theirs); {
		case slices.Contains(theirs, volume):
			s.leaveOut(volume, "application %s uses it, too", from)
		case of == "":
			s.leaveOut(volume, "application %s has none with a matching name", from)
		case !s.isBackedUp(of):
			s.leaveOut(volume, "no unit on a machine asks for backups of %s with Backup=", of)
		default:
			a.Volumes = append(a.Volumes, Volume{Name: volume, Of: of, Source: s.datasets[of]})
		}
	}
	return a
}

// counterpart returns the volume of the set from that has the same name, apart from the prefixes that
// apply --as and compose give; empty: there is none.
func counterpart(volume, set, from string, theirs []string) string {
	for _, own := range baseNames(volume, set) {
		for rank := range 2 {
			if i := slices.IndexFunc(theirs, func(other string) bool { return baseNames(other, from)[rank] == own }); i >= 0 {
				return theirs[i]
			}
		}
	}
	return ""
}

// baseNames returns a volume's name, and that name without its set's prefix.
func baseNames(volume, set string) [2]string {
	for _, lead := range []string{"", "systemd-"} { // the latter begins the default name of a .volume file
		for _, separator := range []string{"-", "_"} {
			if rest, has := strings.CutPrefix(volume, lead+set+separator); has {
				return [2]string{volume, lead + rest}
			}
		}
	}
	return [2]string{volume, volume}
}
