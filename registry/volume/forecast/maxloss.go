package forecast

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// SuggestedMaxLoss is the line with which a unit accepts a loss of [unit.MaxLossDefault].
const SuggestedMaxLoss = "MaxLoss=1min"

// WhyUnconfirmed says why a failover can lose acknowledged writes to the replicated volumes of an
// application; empty: it can't. isCovered says that a route waits for them.
func WhyUnconfirmed(isCovered bool, application []Unit) string {
	if !isCovered {
		return "no route waits for the standby"
	}
	for _, u := range application {
		if u.Bypass != "" {
			return fmt.Sprintf("clients can bypass the ingress by %s of %s", u.Bypass, family(u.Name))
		}
	}
	return ""
}

// MaxLossFix says where a unit with Copies= accepts the loss of writes.
func (u Unit) MaxLossFix() string {
	if u.service != "" {
		return "add " + strings.Replace(SuggestedMaxLoss, "=", ": ", 1) + " to x-cluster of the service " + u.service
	}
	return "add " + SuggestedMaxLoss + " to [X-Cluster] of " + family(u.Name)
}

// checkMaxLoss refuses the definitions after which a failover can lose acknowledged writes, unless a
// unit with the data accepts that by MaxLoss=.
func (j *confirmJudge) checkMaxLoss() {
	for _, g := range j.after.groups {
		asker, needsChoice := j.askerOf(g)
		if !needsChoice {
			continue
		}
		application := j.applicationOf(g)
		if !slices.ContainsFunc(application, func(u Unit) bool { return j.Defined[u.Name] }) {
			continue
		}
		why := WhyUnconfirmed(j.isCovered(g), application)
		isSaid := func(r Refusal) bool { return family(r.Unit) == family(asker.Name) && r.Route.Host == "" }
		if why == "" || slices.ContainsFunc(j.Refusals, isSaid) {
			continue
		}
		text := fmt.Sprintf("a failover can lose acknowledged writes to %s, because %s; to accept that, %s",
			phrase.SomeOf(j.visibleOr(nil, g.Volumes)), why, asker.MaxLossFix())
		j.Refusals = append(j.Refusals, Refusal{Unit: asker.Name, Set: asker.Set, Text: text})
	}
}

// askerOf returns a unit that asks for a group's standby. It returns false if the group has MaxLoss=,
// or no program that could lose a write: a store with Quorum= replicates itself.
func (j *confirmJudge) askerOf(g *group.Group) (asker Unit, found bool) {
	isProgram := func(m group.Member) bool { return !unit.MakesVolume(m.Name) }
	writers := g.Users(slices.DeleteFunc(slices.Clone(g.Volumes), g.IsOfStore)...)
	if g.Copies < 2 || !slices.ContainsFunc(writers, isProgram) {
		return Unit{}, false
	}
	for _, m := range g.Members {
		u := j.after.units[m.Name]
		switch {
		case u.Options.Replication().Copies < 2:
		case u.Options.HasMaxLoss():
			return Unit{}, false
		case !found && !j.Hides(u.Set):
			asker = u
			found = true
		}
	}
	return asker, found
}

// applicationOf returns a group's units and the others of their sets, as far as the caller may know them.
func (j *confirmJudge) applicationOf(g *group.Group) (units []Unit) {
	sets := map[string]bool{}
	members := map[unit.Name]bool{}
	for _, m := range g.Members {
		members[m.Name] = true
		sets[j.after.setOf(m.Name)] = true
	}
	delete(sets, "")
	for _, u := range j.after.sorted {
		if (members[u.Name] || sets[u.Set]) && !j.Hides(u.Set) {
			units = append(units, u)
		}
	}
	return units
}

// isCovered also counts the routes of units that are only submitted, so units may start in any order.
func (j *confirmJudge) isCovered(g *group.Group) bool {
	covers := func(u Unit) bool { return u.Confirms() && len(u.application().Needs(g, j.after.setOf)) > 0 }
	return slices.ContainsFunc(j.after.routed, covers) || slices.ContainsFunc(j.Submitted, covers)
}
