package attention

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// OfSet returns the problems of a set's sites, units and volumes.
func OfSet(ctx context.Context, client Subjects, set string, units []api.Unit) []Problem {
	_, found := OfRoutes(ctx, client)
	sites := slices.DeleteFunc(found.Sites, func(s ingress.Site) bool { return s.Set != set })
	volumes := slices.DeleteFunc(new(DataLookup).List(ctx, client, ""), func(p Problem) bool {
		return !slices.ContainsFunc(units, func(u api.Unit) bool { return slices.Contains(p.Users, u.Name) })
	})
	ofUnits, ofSets := OfReleases(ctx, client, List(nil, units, time.Now()))
	ofSets = slices.DeleteFunc(ofSets, func(p Problem) bool { return p.Subject != setSubject(set) })
	all, _ := Explain(slices.Concat(volumes, ofUnits, ofSets), sites, time.Now())
	return Mark(ctx, client, all)
}

func complete(ctx context.Context, client Subjects, all []Problem, stale time.Duration) (_, undecided []Problem) {
	routes, found := OfRoutes(ctx, client)
	sites := found.Sites
	nameDeadRecords(all, found.Dead)
	all, releases := OfReleases(ctx, client, all)
	var data DataLookup
	ofData := data.List(ctx, client, "")
	for _, t := range slices.Concat(routes, OfNetworks(ctx, client), OfImages(ctx, client), ofData, releases,
		OfReceivers(ctx, client), OfClusterBackup(ctx, client), ofUpkeep(ctx, client, all, stale), data.halfBackups()) {
		if t.Bad { // lost data comes first
			all = slices.Insert(all, 0, t)
		} else {
			all = append(all, t)
		}
	}
	if stale > 0 {
		adviseWithoutRegistry(all)
		all = slices.Insert(all, 0, Problem{About: "the cluster store", What: "doesn't answer, so this information may be out of date, and sites may be down: units with Copies= or Fencing=lease may have stopped", Bad: true,
			Code: CodeStoreSilent,
			Next: "check the control machines: clusterctl doctor; if most are permanently lost: clusterd recover --help"})
	}
	all, undecided = Explain(all, sites, time.Now())
	return Mark(ctx, client, all), undecided
}

// ofUpkeep returns the problems that build up over weeks. They can wait while the registry does not answer,
// when each call takes seconds.
func ofUpkeep(ctx context.Context, client Subjects, known []Problem, stale time.Duration) []Problem {
	if stale > 0 {
		return nil
	}
	return slices.Concat(OfRepositories(ctx, client), OfPeople(ctx, client), OfKeys(ctx, client, known))
}

// adviseWithoutRegistry replaces the advice for absent machines, whose commands need a quorum.
func adviseWithoutRegistry(all []Problem) {
	for i, p := range all {
		switch {
		case !p.Absent, p.Undecided:
		case p.Kind == api.StateAway:
			all[i].Next = "start clusterd there"
		default:
			all[i].Next = "bring it back"
		}
	}
}

// hidesProblems reports whether a call has failed that could have listed problems. A saved cluster
// has none of the kinds that it lacks a call for.
func hidesProblems(err error) bool {
	return err != nil && api.ProblemOf(err).Status != http.StatusNotImplemented
}

func unknown(about string, err error, next string) Problem {
	return Problem{Code: CodeUnknown, About: about, What: "their problems are not known: " + err.Error(),
		Next: next, Subject: "unknown " + about, Unknown: true}
}

// DataLookup asks the cluster for its problems with data. It asks for those of one unit first,
// and for all once a second unit is shown.
type DataLookup struct {
	calls int
	list  api.DataProblems
}

// List returns those of one unit, or all if it is empty.
func (d *DataLookup) List(ctx context.Context, client Subjects, of unit.Name) (all []Problem) {
	var err error
	switch d.calls++; d.calls {
	case 1:
		d.list, err = query(ctx, client, dataProblemsCall(of))
	case 2:
		d.list, err = query(ctx, client, dataProblemsCall(""))
	}
	if hidesProblems(err) {
		all = append(all, unknown("volumes", err, "clusterctl volume problems"))
	}
	for _, problem := range d.list.Problems {
		if of == "" || slices.Contains(problem.Units, of) {
			all = append(all, OfData(problem))
		}
	}
	for _, problem := range d.list.Copies {
		if of == "" || slices.Contains(problem.Units, of) {
			all = append(all, OfCopies(problem))
		}
	}
	return all
}

// OfNetworks asks the cluster for the problems of its overlay networks.
func OfNetworks(ctx context.Context, client Subjects) (all []Problem) {
	list, err := query(ctx, client, overlay.ProblemsCall)
	if hidesProblems(err) {
		return []Problem{unknown("networks", err, "clusterctl network list")}
	}
	for _, p := range list.Problems {
		next := cmp.Or(strings.Map(phrase.Printable, p.Fix), "clusterctl network list "+phrase.ShellWord(string(p.Network)))
		found := Problem{Code: CodeNetwork, About: string(p.Network), What: p.Text, Next: next, Bad: p.Unusable}
		all = append(all, withPreviousSubject(found, "network "+string(p.Network), p.Kind))
	}
	return all
}

// OfImages asks the cluster for the pushed images that lack copies.
func OfImages(ctx context.Context, client Subjects) (all []Problem) {
	list, err := query(ctx, client, rpc.Of(api.ScarceImagesCall))
	if hidesProblems(err) {
		return []Problem{unknown("images", err, "clusterctl image list")}
	}
	for _, i := range list.Images {
		t := Problem{About: "image " + i.Name, What: fmt.Sprintf("has %d of %d copies within reach", i.Reachable(), i.Copies), Next: "clusterctl image list", Subject: "image " + i.Name}
		t.Code = CodeImage
		if t.Bad = i.Reachable() == 0; t.Bad {
			t.Next = "bring an image host back, or push the image again"
		}
		if name, isProgram := strings.CutPrefix(i.Name, bundle.ProgramRegistry+"/"); isProgram {
			t.About = "program " + name
		}
		for _, keeper := range i.Machines {
			if keeper.Problem != "" && (keeper.Has || t.Cause == "") {
				t.Cause = machineSubject(keeper.Machine)
			}
		}
		all = append(all, t)
	}
	return all
}

// OfRoutes asks the cluster for the problems of its routes and their certificates, and for the sites that lack something.
func OfRoutes(ctx context.Context, client Subjects) (all []Problem, list ingress.Problems) {
	list, err := query(ctx, client, ingress.ProblemsCall)
	if hidesProblems(err) {
		return []Problem{unknown("routes", err, "clusterctl routes")}, ingress.Problems{}
	}
	for _, p := range list.Problems {
		next := cmp.Or(strings.Map(phrase.Printable, p.Fix), "clusterctl routes")
		found := Problem{Code: codeOfRoute(p), About: p.About, What: p.Text, Next: next, Bad: p.Unusable}
		all = append(all, withPreviousSubject(found, "route "+p.About, p.Kind))
	}
	return all, list
}

// rolledBackFor is how long a release that was rolled back is a problem at most.
const rolledBackFor = 24 * time.Hour

// OfReleases asks the cluster for the sets whose latest release was rolled back. Such a release is one problem,
// which replaces those of its units that only went back. It is left out if its failed unit has another of the
// known problems, which are returned with what releases say about them.
func OfReleases(ctx context.Context, client Subjects, known []Problem) (completed, all []Problem) {
	list, err := query(ctx, client, rpc.Of(api.SetsCall))
	if hidesProblems(err) {
		return known, []Problem{unknown("applications", err, "clusterctl list-sets")}
	}
	for _, set := range list.Sets {
		all = append(all, ofEnd(set, time.Now())...)
		r := set.Latest()
		if !ReleaseAwaitsRepair(r) || set.Units == 0 || time.Since(r.Ended) > rolledBackFor {
			continue
		}
		known = slices.DeleteFunc(slices.Clone(known), func(p Problem) bool { return p.wentBackWith(set.Name, r) })
		cause := r.Failure.Cause
		if failed := r.Failure.Unit; failed != "" {
			if slices.ContainsFunc(known, func(p Problem) bool { return p.Unit == failed }) {
				continue
			}
			cause = strings.TrimSuffix(string(failed), ".service") + ": " + cause
		}
		if len(r.Kept) > 0 {
			cause += "; " + phrase.Kept(r.Kept)
		}
		what := fmt.Sprintf("release %d was rolled back: %s", r.Number, cause)
		if r.NotBegun {
			what = fmt.Sprintf("release %d did not begin: %s", r.Number, strings.ReplaceAll(cause, "\n", "; "))
		}
		all = append(all, Problem{Code: CodeRelease, About: "application " + set.Name, What: what, extent: wholeSubject,
			Next: "apply it again with a fix; see clusterctl history --set " + phrase.ShellWord(set.Name), Subject: setSubject(set.Name), Kind: r.ID})
	}
	return afterReleases(known, list.Sets, time.Now()), all
}

// ReceiverSubject is the Subject of the problem that a receiver gets no notifications.
func ReceiverSubject(name string) string { return "receiver " + name }

// OfReceivers asks the cluster for the receivers that get no notifications.
func OfReceivers(ctx context.Context, client Subjects) (all []Problem) {
	list, err := query(ctx, client, monitorcalls.ListReceiversCall)
	if hidesProblems(err) {
		return []Problem{unknown("receivers", err, "clusterctl notify list")}
	}
	for _, r := range list.Receivers {
		if cause, fix, _ := strings.Cut(r.Failure, "; "); cause != "" && r.MutedUntil.IsZero() {
			all = append(all, Problem{About: "receiver " + r.Name, What: "gets no notifications: " + cause,
				Code: CodeReceiver, Next: cmp.Or(fix, "clusterctl notify test "+r.Name), Subject: ReceiverSubject(r.Name)})
		}
	}
	return all
}
