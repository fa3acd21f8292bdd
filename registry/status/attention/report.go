package attention

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// Call lists the cluster's problems. A deployer gets those of its sets.
var Call = rpc.Call[api.None, Report]{
	Method: "GET", Path: "/problems", Allow: api.ForViewers | api.ForDeployers,
	Summary: "All problems, the worst first, as clusterctl status and notifications have them",
}

// Report is the answer of [Call].
type Report struct {
	Problems []Problem `json:"problems"`
	// Stale is how old the answer is when the registry itself gave none.
	Stale time.Duration `json:"staleNanoseconds,omitempty"`
	// Unsettled are the units and sites of which it is not known yet whether they work. They are not
	// shown, but keep an earlier problem with the same Subject from ending.
	Unsettled []Problem `json:"-"`
}

// Ask returns the cluster's problems.
func Ask(ctx context.Context, client *api.Client) (Report, error) {
	report, err := rpc.Do(ctx, client, Call, api.None{})
	if err != nil && api.IDOf(err) == api.OlderClusterd {
		return askPrevious(ctx, client)
	}
	return report, err
}

// Current returns the problems with the unsettled ones, for a caller that acts on them. A stale report
// is an error.
func Current(r Report, err error) ([]Problem, error) {
	if err == nil && r.Stale > 0 {
		err = registry.ErrNoAnswer
	}
	if err != nil {
		return nil, err
	}
	return slices.Concat(r.Problems, r.Unsettled), nil
}

// Cluster has the machines and units that [Evaluate] judges.
type Cluster struct {
	Machines []api.Machine
	Units    iter.Seq[api.Unit]
	Stale    time.Duration
	Now      time.Time
}

// Evaluate returns all problems of a cluster, in the order of [Explain]. It asks subjects for those of sites,
// routes, networks, images, data, releases and receivers. A stale cluster is a problem, too.
func Evaluate(ctx context.Context, c Cluster, subjects Subjects) Report {
	report := Report{Stale: c.Stale}
	all := List(c.Machines, nil, c.Now)
	for u := range c.Units {
		all = append(all, allOfUnit(u, c.Now)...)
		report.Unsettled = append(report.Unsettled, Undecided([]api.Unit{u})...)
	}
	all, sites := complete(ctx, subjects, worstFirst(all), c.Stale)
	report.Problems = append([]Problem{}, all...)
	report.Unsettled = append(report.Unsettled, sites...)
	return report
}
