package attention

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/overlay"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/unit"
)

// Complete adds the problems of routes, networks, images and data to those of [List]. A list that
// is stale is a problem, too.
func Complete(ctx context.Context, client *api.Client, all []Problem, stale time.Duration) []Problem {
	for _, t := range slices.Concat(OfRoutes(ctx, client), OfNetworks(ctx, client), OfImages(ctx, client), new(DataLookup).List(ctx, client, "")) {
		if t.Bad { // lost data comes first
			all = slices.Insert(all, 0, t)
		} else {
			all = append(all, t)
		}
	}
	if stale > 0 {
		all = slices.Insert(all, 0, Problem{About: "the registry", What: "it doesn't answer, so this information may be out of date", Bad: true,
			Next: "clusterctl doctor shows what is wrong with the control machines; if most are permanently lost: clusterd recover --help"})
	}
	return all
}

// DataLookup asks the cluster for its problems with data. It asks for those of one unit first,
// and for all once a second unit is shown.
type DataLookup struct {
	calls int
	list  api.DataProblems
}

// List returns those of one unit, or all if it is empty.
func (d *DataLookup) List(ctx context.Context, client *api.Client, of unit.Name) (all []Problem) {
	var err error
	switch d.calls++; d.calls {
	case 1:
		d.list, err = client.DataProblems(ctx, of)
	case 2:
		d.list, err = client.DataProblems(ctx, "")
	}
	if err != nil && api.IDOf(err) != api.OlderClusterd { // which knows of none
		all = append(all, Problem{About: "volumes", What: "their problems are not known: " + err.Error(), Next: "clusterctl volume problems"})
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
func OfNetworks(ctx context.Context, client *api.Client) (all []Problem) {
	list, err := overlay.ProblemsCall.Do(ctx, client, api.None{})
	if err != nil && api.IDOf(err) != api.OlderClusterd { // which has none
		return []Problem{{About: "networks", What: "their problems are not known: " + err.Error(), Next: "clusterctl network list"}}
	}
	for _, p := range list.Problems {
		next := cmp.Or(strings.Map(phrase.Printable, p.Fix), "clusterctl network list "+phrase.ShellWord(string(p.Network)))
		all = append(all, Problem{About: string(p.Network), What: p.Text, Next: next, Bad: p.Unusable})
	}
	return all
}

// OfImages asks the cluster for the pushed images that lack copies.
func OfImages(ctx context.Context, client *api.Client) (all []Problem) {
	list, err := api.ScarceImagesCall.Do(ctx, client, api.None{})
	if err != nil && api.IDOf(err) != api.OlderClusterd { // which has none
		return []Problem{{About: "images", What: "their problems are not known: " + err.Error(), Next: "clusterctl image list"}}
	}
	for _, i := range list.Images {
		t := Problem{About: "image " + i.Name, What: fmt.Sprintf("has %d of %d copies within reach", i.Reachable(), i.Copies), Next: "clusterctl image list"}
		if t.Bad = i.Reachable() == 0; t.Bad {
			t.Next = "bring a keeper back, or push the image again"
		}
		all = append(all, t)
	}
	return all
}

// OfRoutes asks the cluster for the problems of its routes and their certificates.
func OfRoutes(ctx context.Context, client *api.Client) (all []Problem) {
	list, err := ingress.ProblemsCall.Do(ctx, client, api.None{})
	if err != nil && api.IDOf(err) != api.OlderClusterd { // which has none
		return []Problem{{About: "routes", What: "their problems are not known: " + err.Error(), Next: "clusterctl routes"}}
	}
	for _, p := range list.Problems {
		all = append(all, Problem{About: p.About, What: p.Text, Next: cmp.Or(strings.Map(phrase.Printable, p.Fix), "clusterctl routes"), Bad: p.Unusable})
	}
	return all
}
