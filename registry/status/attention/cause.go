package attention

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
)

// Explain adds the problems of sites to the others, and says which problem has caused which. The
// result is sorted by [Problem.Rank]. undecided are the sites that are stopped or starting.
func Explain(known []Problem, sites []ingress.Site, now time.Time) (all, undecided []Problem) {
	all = slices.Clone(known)
	volumes := slices.DeleteFunc(slices.Clone(known), func(p Problem) bool { return len(p.Users) == 0 })
	link(all, volumes, sites)
	var outages []Problem
	for _, site := range sites {
		if p, ok := ofSite(site, volumes, now); ok && p.Undecided {
			undecided = append(undecided, p)
		} else if ok {
			outages = append(outages, p)
		}
	}
	all = append(outages, all...)
	slices.SortStableFunc(all, func(a, b Problem) int { return a.Rank() - b.Rank() })
	return all, undecided
}

// link sets the causes that only the whole list shows.
func link(all, volumes []Problem, sites []ingress.Site) {
	bySubject := map[string]Problem{}
	for _, p := range all {
		bySubject[p.Subject] = p
	}
	delete(bySubject, "") // an older server sends no subjects
	databaseOf := map[unit.Name]string{}
	for _, site := range sites {
		database := ""
		for _, l := range site.Lacks {
			if subject := unitSubject(l.Unit.Name); l.Role == ingress.RoleDatabase && bySubject[subject].Bad {
				database = subject
			} else if l.Role == ingress.RoleServer {
				databaseOf[l.Unit.Name] = database
			}
		}
	}
	for i := range all {
		p := &all[i]
		for _, user := range p.Users { // a volume is out of reach with the machine of its units
			if machine := bySubject[bySubject[unitSubject(user)].Cause]; machine.Absent {
				p.Cause = cmp.Or(p.Cause, machine.Subject)
			}
		}
		if p.Subject != unitSubject(p.Unit) {
			continue
		}
		volume, _ := volumeFault(p.Unit, volumes)
		p.Cause = cmp.Or(p.Cause, volume.Subject, databaseOf[p.Unit])
		if machine := bySubject[p.Cause]; machine.Absent && machine.Undecided { // it is back after its reboot
			p.Bad = false
		}
	}
}

// volumeFault returns the problem of a volume that keeps a unit from running. It prefers one that a restore ends.
func volumeFault(name unit.Name, known []Problem) (fault Problem, found bool) {
	for _, p := range known {
		isBetter := !found || strings.Contains(p.Next, "clusterctl restore ")
		if p.Bad && isBetter && slices.Contains(p.Users, name) {
			fault, found = p, true
		}
	}
	return fault, found
}

// Rank sorts problems: outages, other failures, warnings, and then work in progress.
func (p Problem) Rank() int {
	switch {
	case p.Undecided:
		return 3
	case p.Outage:
		return 0
	case p.Bad:
		return 1
	}
	return 2
}
