package web

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/unit"
)

type appPage struct {
	Name     string
	Problems []attention.Problem
	Table    unitTable
	Routes   []ingress.RouteState
	Outages  map[string]string // by route
	Runs     uint64            // see runsInstead
	Volumes  []api.Volume
	Releases []releaseRow
	Actions  []actionLink
	Traffic  trafficTable
	// Reached and Touched count the units of a release that is under way.
	Reached, Touched int
}

type releaseRow struct {
	api.Release
	Is  overview.State
	URL string
}

func rowOfRelease(set string, r api.Release) releaseRow {
	grade, known := map[string]overview.Grade{api.ReleaseGood: overview.Good, api.ReleaseFailed: overview.Bad, api.ReleaseRolledBack: overview.Warn,
		api.ReleaseNotKnown:   overview.Warn,
		api.ReleaseInProgress: overview.Busy, api.ReleaseRollingBack: overview.Busy}[r.State]
	if !known {
		grade = overview.Idle
	}
	is := overview.State{Word: r.State, Grade: grade}
	if r.Waits() {
		is.Word = "waiting"
	}
	return releaseRow{Release: r, Is: is, URL: fmt.Sprintf("%s/releases/%d", appURL(set), r.Number)}
}

func openApp(v *visit) func() (page, error) {
	traffic := watchTraffic(v)
	name, volumes := v.PathValue("set"), watchVolumes(v)
	table := watchTable(v)
	return func() (page, error) {
		ctx := v.Context()
		set, err := api.SetCall.At(name).Do(ctx, v.client, api.None{})
		if err != nil {
			return page{}, err
		}
		list, err := v.client.UnitsOfSet(ctx, name)
		if err != nil {
			return page{}, err
		} else if len(list.Units)+len(set.Releases) == 0 {
			return page{}, api.NotFound("there is no application %s; the overview lists them", name)
		}
		routes, err := rpc.Do(ctx, v.client, ingress.ListCall, api.None{})
		if err != nil {
			return page{}, err
		}
		problems, members := attention.OfSet(ctx, v.client, name, list.Units), map[unit.Name]bool{}
		p := appPage{Name: name, Problems: problems[:min(len(problems), overview.ProblemsMax)],
			Routes: slices.DeleteFunc(routes.Routes, func(r ingress.RouteState) bool { return r.Set != name })}
		p.Traffic = traffic.of(p.Routes)
		for _, u := range list.Units {
			members[u.Name] = true
		}
		p.Table = table(shown(list.Units), "")
		p.Outages = outagesOf(problems)
		p.Volumes, err = volumes(func(volume api.Volume) bool {
			return slices.ContainsFunc(volume.Units, func(u unit.Name) bool { return members[u] })
		})
		p.Volumes = p.Volumes[:min(len(p.Volumes), rowsMax)]
		p.Runs = runsInstead(set)
		for _, r := range set.Releases {
			p.Releases = append(p.Releases, rowOfRelease(name, r))
		}
		if latest := set.Begun().Latest(); latest.UnderWay() {
			p.Reached, p.Touched = progress(latest, list.Units)
		}
		if set.Latest().State == api.ReleaseRolledBack { // a rollback without a number would do nothing
			p.Actions = v.linksBackTo(set, p.Runs)
		} else if len(set.Releases) > 1 {
			p.Actions = v.links(name, "rollback-set")
		}
		return newPage(name, "app.html", p), err
	}
}

// linksBackTo returns the action that goes back to a release. If that one runs, the action only ends the
// problem of the release that has failed.
func (v *visit) linksBackTo(set api.Set, number uint64) []actionLink {
	label := "Roll back to this"
	switch {
	case number == 0:
		return nil
	case number == runsInstead(set) && attention.ReleaseAwaitsRepair(set.Latest()):
		label = fmt.Sprint("Keep release ", number)
	case number == runsInstead(set):
		return nil
	}
	return output.Map(v.links(set.Name, "rollback-set"), func(link actionLink) actionLink {
		return actionLink{label, fmt.Sprintf("%s?to=%d", link.URL, number)}
	})
}

// progress counts the units that a release changes, and those of them that have settled.
func progress(r api.Release, units []api.Unit) (reached, touched int) {
	touched = r.Added + r.Changed
	for _, u := range units {
		switch taken := u.Release != nil && u.Release.ID == r.ID; {
		case taken && u.Template:
			touched--
		case taken && u.Rollout == nil && (u.Finished || deploy.Runs(u) || u.Target != api.TargetLaunched):
			reached++
		}
	}
	return min(reached, touched), touched
}

type releasePage struct {
	releaseRow
	Set     string
	Diff    outcome
	Actions []actionLink
}

func openRelease(v *visit) func() (page, error) {
	name := v.PathValue("set")
	return func() (page, error) {
		set, err := api.SetCall.At(name).Do(v.Context(), v.client, api.None{})
		if err != nil {
			return page{}, err
		}
		i := slices.IndexFunc(set.Releases, func(r api.Release) bool { return strconv.FormatUint(r.Number, 10) == v.PathValue("release") })
		if i < 0 {
			return page{}, api.NotFound("%s has no release %s; only its latest releases are kept", name, v.PathValue("release"))
		}
		p := releasePage{releaseRow: rowOfRelease(name, set.Releases[i]), Set: name}
		// The release has changed what the last one had left, and one that was taken back left nothing.
		leftChanges := func(r api.Release) bool { return r.State != api.ReleaseRolledBack && !r.NotBegun }
		if before := slices.IndexFunc(set.Releases[i+1:], leftChanges); before >= 0 {
			p.Diff = v.command("diff", "--set="+name, fmt.Sprint(set.Releases[i+1+before].Number), fmt.Sprint(p.Number))
		}
		if i > 0 && p.IsComplete() {
			p.Actions = v.linksBackTo(set, p.Number)
		}
		return newPage(fmt.Sprintf("Release %d of %s", p.Number, name), "release.html", p), p.Diff.noAnswer()
	}
}
