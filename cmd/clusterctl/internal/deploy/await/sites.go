package await

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// A command that restarts nothing has no watch that would probe the routes. If the proxies know that one of them
// is down, the command does not succeed.

// outageGrace is how long a proxy may take to notice a repair.
const outageGrace = 20 * time.Second

// causesInUnit are the causes of an outage for which the unit's program is to blame.
var causesInUnit = []ingress.Cause{
	ingress.CauseRefused, ingress.CauseTimeout, ingress.CauseBadAnswer, ingress.CauseStatus,
}

// Sites returns an error for each route of some units that is down.
func (f *Flags) Sites(ctx context.Context, p *cli.Program, client *api.Client, verb string, units []unit.Name) error {
	if f.NoBlock || len(units) == 0 {
		return nil
	}
	end := time.Now().Add(min(outageGrace, cmp.Or(f.Timeout, outageGrace)))
	for {
		list, err := rpc.Do(ctx, client, ingress.ProblemsCall, api.None{})
		if err != nil {
			p.Warn("it is not known whether the routes work: " + err.Error())
		}
		down := errors.Join(outagesOf(list.Sites, verb, units), unreached(list.Problems, verb, units))
		if down == nil || time.Now().After(end) || !backoff.Sleep(ctx, time.Second) {
			return down
		}
	}
}

func outagesOf(sites []ingress.Site, verb string, units []unit.Name) error {
	var errs []error
	for _, site := range sites {
		o := site.Outage
		if o.Unproven || !slices.Contains(causesInUnit, o.Cause) || !slices.Contains(units, o.Unit) {
			continue
		}
		what, next := attention.DescribeOutage(site)
		const format = "%s: the units run, but %s is down: %s; see %s"
		errs = append(errs, cli.Failure(api.ExitFailed, format, verb, site.Name, what, next))
	}
	return errors.Join(errs...)
}

// unreached returns an error for each instance of some units that the ingress can't call.
func unreached(problems []ingress.Problem, verb string, units []unit.Name) error {
	var errs []error
	for _, p := range problems {
		if slices.Contains(units, p.Unit) {
			errs = append(errs, cli.Failure(api.ExitFailed, "%s: %s runs, but %s; %s", verb, p.Unit, p.Text, p.Fix))
		}
	}
	return errors.Join(errs...)
}
