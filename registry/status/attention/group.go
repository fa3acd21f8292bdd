package attention

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Group is a problem with its consequences. It is as bad as the worst of them.
type Group struct {
	Problem
	Effects []Problem // the worst first
	More    int       // effects that are left out
}

// Groups puts each problem under its first cause, if that is in the list, and keeps at most effectsMax
// under each. Sites that are down for the same reason become one group. The worst groups come first.
// Acknowledged problems stand alone at the end, so their consequences still count.
func Groups(all []Problem, effectsMax int) (groups []Group) {
	all, acknowledged := Split(all)
	causes := map[string]int{}
	for i, p := range all {
		if p.Subject != "" && (p.Machine == "" || p.Absent) {
			causes[p.Subject] = i
		}
	}
	var roots []int
	effects := map[int][]Problem{}
	for i, p := range all {
		if root := rootOf(i, all, causes); root == i {
			roots = append(roots, i)
		} else {
			effects[root] = append(effects[root], p)
		}
	}
	for _, i := range roots {
		groups = append(groups, newGroup(all[i], effects[i], effectsMax))
	}
	slices.SortStableFunc(groups, func(a, b Group) int { return a.Rank() - b.Rank() })
	groups = mergeSites(groups)
	for _, p := range acknowledged {
		groups = append(groups, Group{Problem: p})
	}
	return groups
}

// rootOf follows the causes of a problem. One that leads into a cycle is its own root.
func rootOf(start int, all []Problem, causes map[string]int) int {
	at := start
	for range all {
		cause, ok := causes[all[at].Cause]
		if !ok {
			return at
		}
		at = cause
	}
	return start
}

func newGroup(cause Problem, effects []Problem, effectsMax int) Group {
	slices.SortStableFunc(effects, func(a, b Problem) int { // volumes have the remedy for their units
		return cmp.Or(a.Rank()-b.Rank(), len(b.Users)-len(a.Users))
	})
	if len(effects) > 0 && effects[0].Rank() < cause.Rank() {
		cause.Bad, cause.Undecided = effects[0].Bad, false
	}
	shown := min(len(effects), effectsMax)
	return Group{cause, effects[:shown], len(effects) - shown}
}

func mergeSites(groups []Group) (merged []Group) {
	type reason struct{ what, next string }
	names := map[reason][]string{}
	for _, g := range groups {
		r := reason{g.What, g.Next}
		if g.Outage {
			names[r] = append(names[r], g.About)
		}
		if !g.Outage || len(names[r]) == 1 {
			merged = append(merged, g)
		}
	}
	for i, g := range merged {
		if sites := names[reason{g.What, g.Next}]; g.Outage && len(sites) > 1 {
			merged[i].About = phrase.SomeOf(sites)
			if why, ok := strings.CutPrefix(g.What, isDown); ok {
				merged[i].What = "are down: " + why
			}
			if why, ok := strings.CutPrefix(g.What, takesNoWrites); ok {
				merged[i].What = "take no writes: " + why
			}
			merged[i].What = strings.Replace(merged[i].What, "has its data", "has their data", 1)
		}
	}
	return merged
}

// CutOutages splits sorted groups into the outages and the others. Who shows only some groups limits both
// parts, so that many outages don't hide their cause.
func CutOutages(groups []Group) (outages, others []Group) {
	n := 0
	for n < len(groups) && groups[n].Outage {
		n++
	}
	return groups[:n], groups[n:]
}

// Verdict sums groups up.
func Verdict(groups []Group) string {
	groups = slices.DeleteFunc(slices.Clone(groups), func(g Group) bool { return g.Acknowledged != nil })
	problems := 0
	for _, g := range groups {
		if !g.Undecided {
			problems++
		}
	}
	switch {
	case len(groups) == 0:
		return "all is well"
	case problems == 0 && slices.ContainsFunc(groups, func(g Group) bool { return g.Doubtful }):
		return "some requests fail"
	case problems == 0 && !slices.ContainsFunc(groups, func(g Group) bool { return !g.Stopped }):
		return stoppedVerdict(len(groups))
	case problems == 0:
		return "work is in progress"
	case problems == 1:
		return "1 problem needs attention"
	}
	return fmt.Sprintf("%d problems need attention", problems)
}
