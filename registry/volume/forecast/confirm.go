package forecast

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// ConfirmChange is a change of units, as the waiting routes see it.
type ConfirmChange struct {
	// Before and After also have the units without data of the sets that have confirm= or Copies=.
	Before, After []Unit
	Submitted     []Unit // the units of those sets that are not placed after the change
	Changed       map[unit.Name]bool
	RolledBack    map[unit.Name]bool // those of them that get an earlier version
	Defined       map[unit.Name]bool // those whose files the user has at hand, and can give MaxLoss=
	Stored        map[string]Stored  // by volume
	Machines      []Machine          // that can keep copies
	// Hides says that the caller may learn nothing about a set.
	Hides func(set string) bool
	// OnlyFiles says that nothing is known of the cluster, and so of other sets.
	OnlyFiles bool
}

// Verdict is what a plan says about confirm=.
type Verdict struct {
	Refusals []Refusal
	// Weakenings are refusals only for a deployer who may not unprotect.
	Weakenings []Refusal
	Effects    []api.DataEffect
}

// Refusal is why a route can't have its confirm=, or why a unit needs MaxLoss=, and the fix.
type Refusal struct {
	Unit  unit.Name
	Set   string
	Route route.Route
	Text  string
}

// confirmJudge judges one unit with a waiting route.
type confirmJudge struct {
	ConfirmChange
	*Verdict
	before, after survey

	routed  Unit
	rule    route.Rule // its first with the strictest value
	was, is *coverage  // was is empty if the unit had no such route
	isNew   bool       // it gets the option, or a stricter value
	isOwn   bool       // the change concerns units of its own application
}

// JudgeConfirm compares each route's confirm= with the volumes that it must cover. It refuses only
// what a change of the application itself brings about, so no set can block the releases of another.
func JudgeConfirm(c ConfirmChange) (v Verdict) {
	j := confirmJudge{ConfirmChange: c, Verdict: &v, before: surveyOf(c.Before), after: surveyOf(c.After)}
	judged := map[[2]group.Application]bool{}
	for _, u := range j.after.routed {
		j.begin(u)
		j.checkExemptions()
		if key := [2]group.Application{j.was.Key(), j.is.Key()}; !judged[key] {
			judged[key] = true
			j.judge()
		}
	}
	j.checkMaxLoss()
	return v
}

func (j *confirmJudge) begin(u Unit) {
	j.routed = u
	j.is = j.after.coverageOf(u.application())
	j.was = &coverage{}
	rules := u.waiting()
	j.rule = rules[slices.IndexFunc(rules, func(r route.Rule) bool {
		if j.is.IsImplied {
			return r.ImpliesConfirm()
		}
		return r.ConfirmAlways == j.is.Always
	})]
	former, had := j.predecessor(j.rule.Route)
	if own := j.before.units[u.Name]; own.Confirms() && own.Set == u.Set {
		former = own
		had = true
	}
	had = had && !j.before.coverageOf(former.application()).isIdle()
	if had {
		j.was = j.before.coverageOf(former.application())
	}
	j.isNew = !had || j.is.Always && !j.was.Always
	isChanged := func(u Unit) bool { return j.Changed[u.Name] }
	j.isOwn = slices.ContainsFunc(j.is.own, isChanged) || slices.ContainsFunc(j.was.own, isChanged)
}

// predecessor returns the unit of the same set that has confirmed the requests of a route so far: the
// unit itself, another instance, or the unit under its former name.
func (j *confirmJudge) predecessor(of route.Route) (former Unit, found bool) {
	longest := 0
	for _, u := range j.before.routed {
		for _, r := range u.waiting() {
			serves := r.Host.Includes(of.Host) && (r.Path == "/" || strings.HasPrefix(of.Path+"/", r.Path+"/"))
			isCloser := len(r.Path) > longest || len(r.Path) == longest && family(u.Name) == family(j.routed.Name)
			hasConfirmed := u.Set == j.routed.Set && serves
			if hasConfirmed && isCloser {
				former = u
				longest = len(r.Path)
			}
		}
	}
	return former, longest > 0
}

func (j *confirmJudge) judge() {
	if j.is.isIdle() {
		return
	}
	if j.Hides(j.routed.Set) {
		j.noteForOtherSet()
		return
	}
	if !j.checkAdded() || !j.checkAnyVolume() {
		return
	}
	j.noteUnknownExemptions()
	j.noteHiddenNeighbours()
	j.noteNotInSync()
	if !j.is.Always {
		j.noteGaps()
		return
	}
	if j.is.IsImplied {
		j.noteUncovered()
	} else {
		j.checkPlain()
		j.checkForeign()
	}
	if len(j.is.groups) > 0 {
		j.checkUnion(j.is.groups[0])
	}
}

// option is the route's confirm=, or else the route.
func (j *confirmJudge) option() string {
	if j.rule.ImpliesConfirm() {
		return "Route=" + j.rule.Route.String()
	}
	return "confirm=" + j.rule.ConfirmValue()
}

func (j *confirmJudge) subject() string { return j.option() + " of " + family(j.routed.Name) }

// object refuses the application's own change if refuses is set, and else warns. The text follows the option's name.
func (j *confirmJudge) object(refuses bool, at route.Rule, volumes []string, text string) {
	if refuses && j.isOwn {
		j.Refusals = append(j.Refusals, Refusal{j.routed.Name, j.routed.Set, at.Route, j.option() + " " + text})
		return
	}
	j.say(warning("unconfirmed", j.subject()+" "+text, "", ""), volumes)
}

func (j *confirmJudge) say(f finding, volumes []string) {
	e := f.about(append([]string{}, volumes...))
	if !slices.ContainsFunc(j.Effects, func(said api.DataEffect) bool { return said.Text == e.Text }) {
		j.Effects = append(j.Effects, e)
	}
}

// news returns the volumes of a list that the plan has not named for this value of the option before.
func (j *confirmJudge) news(is, was []string) []string {
	if j.isNew {
		return is
	}
	return without(is, was)
}

// visible leaves out the volumes that only hidden sets use, unless the route names them.
func (j *confirmJudge) visible(volumes []string) []string {
	return j.visibleOr(j.is.With.Names(), volumes)
}

// visibleOr leaves out the volumes that only hidden sets use, unless they are among seen.
func (j *confirmJudge) visibleOr(seen, volumes []string) []string {
	for _, u := range j.after.sorted {
		if !j.Hides(u.Set) {
			seen = slices.Concat(seen, u.volumeNames(), u.Kept)
		}
	}
	return within(volumes, seen)
}

// checkAdded finds the names in confirm-with= that no replicated volume has. It returns false after a refusal.
func (j *confirmJudge) checkAdded() bool {
	missing := j.news(without(j.is.With.Names(), j.is.replicated), without(j.was.With.Names(), j.was.replicated))
	if len(missing) == 0 || j.OnlyFiles {
		return true
	}
	refuses := j.is.Always && j.isOwn && !j.RolledBack[j.routed.Name]
	j.object(refuses, j.rule, missing, "has "+phrase.SomeOf(missing)+" in confirm-with=, and no started unit has such a "+
		"volume with Copies=2; correct the name, or give its unit Copies=2 and start it")
	return !refuses
}

// checkAnyVolume returns false if answers would have nothing to wait for.
func (j *confirmJudge) checkAnyVolume() bool {
	if len(j.is.replicated) > 0 || j.OnlyFiles && j.is.With != "" {
		return true
	}
	var why string
	switch exempt := j.visible(without(j.is.known, slices.Concat(j.is.plain, j.is.foreign))); {
	case j.is.IsImplied, !j.isNew && len(j.was.replicated) == 0:
		return false
	case len(exempt) > 0 && len(j.is.plain) == 0:
		why = "confirm-except= or Quorum= exempts " + phrase.SomeOf(exempt) + "; leave it a volume with Copies=2"
	case j.OnlyFiles:
		why = "none of these files has one; give the unit with the data Copies=2"
	case len(j.visible(j.is.foreign)) > 0:
		why = "only other applications on its networks have any; add confirm-with=" + strings.Join(j.visible(j.is.foreign), ",")
	case !j.isNew:
		why = "this change leaves its application without one; keep Copies=2 for " + phrase.SomeOf(j.was.needed)
	case j.routed.Set == "":
		why = "no unit that is tied to this one has any; give a unit with the data Copies=2 and apply both in one application"
	default:
		why = "no started unit of the application " + j.routed.Set + " has one; give the unit with the data Copies=2 and start it"
	}
	j.object(true, j.rule, nil, "needs a replicated volume, and "+why+", or take confirm= out")
	return false
}

func matching(pattern string, volumes []string) []string {
	differs := func(volume string) bool { return !group.Matches(route.Volumes(pattern), volume) }
	return slices.DeleteFunc(slices.Clone(volumes), differs)
}

// exemption returns the first route that does not exempt all of some volumes, and the word that it needs.
func (j *confirmJudge) exemption(volumes []string) (route.Rule, string) {
	rules := slices.DeleteFunc(j.routed.waiting(), func(r route.Rule) bool { return !r.HasConfirmOption() })
	for _, r := range rules {
		lacking := slices.DeleteFunc(slices.Clone(volumes), func(v string) bool { return group.Matches(r.ConfirmExcept, v) })
		if len(lacking) == 0 {
			continue
		}
		word := "confirm-except=" + strings.Join(append(r.ConfirmExcept.Names(), j.is.patternsFor(lacking)...), ",")
		if len(rules) > 1 {
			word += " in each Route= that waits and has an option of confirmed writes"
		}
		return r, word
	}
	return j.rule, "confirm-except=" + strings.Join(j.is.patternsFor(volumes), ",")
}

func (j *confirmJudge) checkPlain() {
	isNews := len(j.news(j.is.plain, j.was.plain)) > 0
	if len(j.is.plain) == 0 || !isNews && !j.isOwn {
		return
	}
	at, word := j.exemption(j.is.plain)
	fix := "give the unit with the data Copies=2"
	if slices.ContainsFunc(j.is.own, func(u Unit) bool { return len(within(u.Kept, j.is.plain)) > 0 }) {
		fix = "mount the image's VOLUME by that name, and " + fix
	}
	j.object(isNews && !j.RolledBack[j.routed.Name], at, j.is.plain, fmt.Sprintf(
		"finds no standby for %s; %s, or, if a failover may lose these writes, write %s", phrase.SomeOf(j.is.plain), fix, word))
}

func (j *confirmJudge) checkForeign() {
	foreign := j.visible(j.is.foreign)
	isNews := len(j.news(foreign, j.was.foreign)) > 0
	if len(foreign) == 0 || !isNews && !j.isOwn {
		return
	}
	at, word := j.exemption(foreign)
	j.object(isNews && !j.RolledBack[j.routed.Name], at, foreign, fmt.Sprintf(
		"does not cover %s of another application on its networks; if requests write there, write %s, and otherwise %s",
		phrase.SomeOf(foreign), addition(at, foreign), word))
}

func addition(r route.Rule, volumes []string) string {
	return "confirm-with=" + strings.Join(append(r.ConfirmWith.Names(), volumes...), ",")
}

// checkExemptions finds the volumes for which the unit's requests have waited, and that become exempt.
func (j *confirmJudge) checkExemptions() {
	for _, r := range j.routed.waiting() {
		if !j.isOwn || j.Hides(j.routed.Set) {
			continue
		}
		former, had := j.predecessor(r.Route)
		if !had {
			continue
		}
		was := j.before.coverageOf(former.application())
		lost := slices.DeleteFunc(within(was.needed, j.is.known), func(volume string) bool {
			wasStore := slices.ContainsFunc(was.groups, func(g *group.Group) bool { return g.IsOfStore(volume) })
			return !j.is.Exempts(volume) && (wasStore || !slices.Contains(j.is.stores, volume))
		})
		if len(lost) == 0 {
			continue
		}
		text := fmt.Sprintf("answers of %s no longer wait for %s", r.Route, phrase.SomeOf(lost))
		j.Weakenings = append(j.Weakenings, Refusal{j.routed.Name, j.routed.Set, r.Route, text})
		j.say(warning(confirmEnds, text, "", ", so a failover may lose their writes there"), lost)
	}
}

// noteUnknownExemptions warns of a misspelt name, and of one that a rename has left behind.
func (j *confirmJudge) noteUnknownExemptions() {
	if j.OnlyFiles || !j.isOwn {
		return
	}
	known := j.visible(j.is.known)
	for _, r := range j.routed.Options.Routing().Rules {
		for _, name := range r.ConfirmExcept.Names() {
			found := matching(name, known)
			isNews := j.isNew || j.was.Key() != j.is.Key() || !slices.Equal(j.was.known, j.is.known)
			of := "confirm-except=" + name + " of " + family(j.routed.Name)
			switch covered := within(found, j.is.replicated); {
			case !isNews:
			case len(found) == 0:
				j.say(warning("confirm-names", of, "", " names no volume of the application; correct it, or take it out"), nil)
			case len(covered) > 0:
				why := "it is replicated together with a covered volume"
				if !j.is.Exempts(covered[0]) {
					why = "another Route= of the unit, or confirm-with=, covers it"
				}
				j.say(remark("confirm-names", of, "", " has no effect on @@: "+why), covered)
			}
		}
	}
}

// noteHiddenNeighbours tells a deployer what the plan could not check for it, and nothing about the data.
func (j *confirmJudge) noteHiddenNeighbours() {
	isHiddenNeighbour := func(u Unit) bool { return j.Hides(u.Set) && len(within(u.Networks, j.is.networks)) > 0 }
	if j.isNew && slices.ContainsFunc(j.After, isHiddenNeighbour) {
		j.say(warning("unconfirmed", j.subject(), "", " may not cover other applications on its networks; "+
			"if requests write there, ask an operator to add confirm-with="), nil)
	}
}

// noteForOtherSet warns a deployer whose change concerns the route of a hidden set.
func (j *confirmJudge) noteForOtherSet() {
	var own []string
	for _, u := range slices.Concat(j.Before, j.After) {
		if !j.Hides(u.Set) {
			own = append(own, u.volumeNames()...)
		}
	}
	lost := slices.Concat(without(j.is.foreign, j.was.foreign), without(j.was.needed, j.is.needed))
	if lost = within(sortedSet(lost), own); len(lost) > 0 {
		j.say(warning("unconfirmed", "confirm= of another application's route does not cover @@ after this change", "",
			"; if its requests write there, tell an operator"), lost)
	}
}

// noteNotInSync warns of the volumes that should have a current standby by now, and have none.
func (j *confirmJudge) noteNotInSync() {
	lacking := slices.DeleteFunc(j.visible(j.is.replicated), func(volume string) bool {
		return j.Stored[volume].Copies < 2 || j.Stored[volume].InSync
	})
	if !j.isNew || len(lacking) == 0 {
		return
	}
	result := "the answers of " + family(j.routed.Name) + " are confirmed on one copy"
	if slices.ContainsFunc(j.is.groups, (*group.Group).IsUnited) {
		result = family(j.routed.Name) + " takes no writes"
	}
	j.say(warning("not-in-sync", "@@ has", "@@ have", " no standby in sync; until that changes, "+result), lacking)
}

// noteUncovered names the volumes for which a written confirm=always would be refused.
func (j *confirmJudge) noteUncovered() {
	if len(j.news(j.is.plain, j.was.plain)) > 0 {
		j.say(remark("unconfirmed", "@@ has no standby", "@@ have no standby",
			", and "+j.subject()+" covers only volumes with Copies=2"), j.is.plain)
	}
	if foreign := j.visible(j.is.foreign); len(j.news(foreign, j.was.foreign)) > 0 {
		j.say(warning("unconfirmed", j.subject()+" does not cover @@ of another application on its networks", "",
			"; if requests write there, write "+addition(j.rule, foreign)), foreign)
	}
}

// noteGaps says what confirm=replicated leaves open.
func (j *confirmJudge) noteGaps() {
	j.noteUncovered()
	if len(j.is.groups) > max(len(j.was.groups), 1) {
		j.say(warning("can-part", "@@ can go back to different instants in a failover, which can lose writes that ", "",
			family(j.routed.Name)+" has confirmed; without confirm=replicated they stay together"), j.is.needed)
	}
	isStrict := func(c *coverage) bool { return slices.ContainsFunc(c.groups, (*group.Group).IsUnited) }
	if isStrict(j.is) && (!isStrict(j.was) || j.was.Always) {
		j.say(remark("confirm-pauses", j.subject(), "", " acts as confirm=always, which another route has for its data"), nil)
	}
}

const confirmEnds = "confirm-ends"

// ConfirmEnds is the warning for routes that lose an option, such as confirm=always.
func ConfirmEnds(routes []string, option string, stillWait bool) api.DataEffect {
	var how string
	if stillWait {
		how = " no longer wait in all cases"
	}
	text := "answers of " + phrase.SomeOf(routes) + cmp.Or(how, " no longer wait for a standby")
	return warning(confirmEnds, text, "", ": without "+option+", a failover may lose their writes").about([]string{})
}
