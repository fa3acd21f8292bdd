package attention

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
)

// Explain adds the problems of sites to the others, and says which problem has caused which. The
// result is sorted by [Problem.Rank]. undecided are the sites that are changing, and need no line.
func Explain(known []Problem, sites []ingress.Site, now time.Time) (all, undecided []Problem) {
	all = slices.Clone(known)
	index := indexOf(known)
	link(all, index, sites)
	var outages []Problem
	for _, site := range sites {
		if p, ok := ofVisitedSite(site, index, now); ok && p.Undecided && p.What == "" {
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
func link(all []Problem, known problemIndex, sites []ingress.Site) {
	bySubject := known.bySubject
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
		if p.Cause == "" && p.Bad && p.DeadPrimary != "" { // a restored registry has its units on no machine
			p.Cause = known.absent[p.DeadPrimary]
		}
		if p.Subject != unitSubject(p.Unit) {
			continue
		}
		p.Cause = cmp.Or(p.Cause, known.volumeFaults[p.Unit].Subject, databaseOf[p.Unit])
		if bySubject[p.Cause].isReboot() {
			p.Bad = false
		}
	}
}

// problemIndex finds the problems that may explain others.
type problemIndex struct {
	bySubject map[string]Problem
	// volumeFaults keep units from running. One that a restore ends is preferred.
	volumeFaults map[unit.Name]Problem
	absent       map[string]string // the subjects of machines, by their names
}

func indexOf(known []Problem) problemIndex {
	index := problemIndex{map[string]Problem{}, map[unit.Name]Problem{}, map[string]string{}}
	for _, p := range known {
		index.bySubject[p.Subject] = p
		if p.Absent {
			index.absent[p.About] = p.Subject
		}
		for _, name := range p.Users {
			_, found := index.volumeFaults[name]
			if isBetter := !found || p.Restores; p.Bad && !p.usersRun && isBetter {
				index.volumeFaults[name] = p
			}
		}
	}
	delete(index.bySubject, "") // problems without a subject are not one problem
	return index
}

// isReboot reports whether p is about a machine that is down for an ordered reboot.
func (p Problem) isReboot() bool { return p.Absent && p.Undecided }

// Rank sorts problems: outages, other failures, warnings, work in progress, and then acknowledged ones.
func (p Problem) Rank() int {
	switch {
	case p.Acknowledged != nil:
		return 4
	case p.Undecided:
		return 3
	case p.Outage && p.Bad:
		return 0
	case p.Bad:
		return 1
	}
	return 2
}
