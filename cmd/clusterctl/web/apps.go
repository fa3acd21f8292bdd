package web

import (
	"cmp"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/overview"
)

// appRow is an application in the overview.
type appRow struct {
	overview.Set
	Latest releaseRow
	Runs   uint64 // the release that runs in place of the latest; 0: that runs, or none does
	Use    use
}

var appColumns = map[string]func(a, b appRow) int{
	"name":   func(a, b appRow) int { return cmp.Compare(a.Name, b.Name) },
	"when":   func(a, b appRow) int { return b.Latest.Submitted.Compare(a.Latest.Submitted) }, // it shows ages
	"cpu":    func(a, b appRow) int { return cmp.Compare(a.Use.CPUs, b.Use.CPUs) },
	"memory": func(a, b appRow) int { return cmp.Compare(a.Use.Memory, b.Use.Memory) },
}

// appRows joins the listed sets with their latest releases, and with what they use.
// While the registry is stale each call takes seconds, so it makes none.
func (v *visit) appRows(listed []overview.Set, all []api.Set, uses map[string]use, isStale bool) (rows []appRow) {
	latest := map[string]api.Release{}
	for _, set := range all {
		latest[set.Name] = set.Latest()
	}
	for _, set := range listed {
		r := latest[set.Name]
		row := appRow{Set: set, Latest: rowOfRelease(set.Name, r), Use: uses[set.Name]}
		if r.Failure != nil && !r.UnderWay() && !isStale {
			history, _ := api.SetCall.At(set.Name).Do(v.Context(), v.client, api.None{}) // the row then makes no claim
			row.Runs = runsInstead(history)
		}
		rows = append(rows, row)
	}
	return rows
}

// runsInstead returns the release that runs because the latest has not taken effect; 0: there is none.
func runsInstead(set api.Set) uint64 {
	running, _ := set.Running()
	if set.Latest().UnderWay() || running.ID == set.Latest().ID {
		return 0
	}
	return running.Number
}
