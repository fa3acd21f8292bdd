package workflow

import (
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/program"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/provision"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit"
)

// attempt is one pass through the workflow: one plan, and what carries it out. A deployment makes a
// second attempt if a new image has outdated the first plan.
type attempt struct {
	p        *cli.Program
	client   *api.Client
	options  Options
	env      *unitfile.Environment // that of the options
	isSecond bool

	// What the files say.
	target   deploy.Set // the application, with its files once they are read
	sources  map[*deploy.Text]unitfile.Source
	programs []*program.Program // that travel with the files

	// What the cluster has.
	set     *api.Set               // nil: the files belong to no application
	members []api.Unit             // the application's units before the plan
	units   map[unit.Name]api.Unit // the units that the files name
	surplus []deploy.Surplus

	// The plan for the units.
	plan    deploy.Plan
	diffs   map[unit.Name]string // how a changed unit's text differs
	kept    []api.Unit           // the members that a selection leaves as they are
	losses  []string             // of data, for which the plan is refused
	checked *api.DryRun          // nil: the cluster was not asked about data, or refuses the plan

	// The work before the units change.
	lifetime  lifetimePlan
	builds    imageBuilds
	pulls     imagePulls
	volumes   imageVolumes
	provision provision.Plan
	repair    monitorcalls.Repair

	// What is sent.
	request api.Apply
	basis   string         // the state from which the confirmed plan was made
	origin  *api.SetOrigin // that the release records
	// otherSetFlag chooses another application. It is set if the origin can't show whether this one is meant.
	otherSetFlag string
}

func newAttempt(p *cli.Program, client *api.Client, options Options) *attempt {
	return &attempt{
		p:        p,
		client:   client,
		options:  options,
		env:      options.Env,
		target:   options.Target,
		lifetime: lifetimePlan{asked: options.Lifetime},
		builds:   imageBuilds{p: p, client: client, rebuild: options.Rebuild},
		pulls:    imagePulls{p: p, client: client, all: options.Pull},
		volumes:  imageVolumes{client: client, env: options.Env},
		request: api.Apply{
			Files:             map[unit.Hash][]byte{},
			Why:               options.Why,
			AllowUnknown:      options.AllowUnknown,
			AllowStatusChange: options.AllowStatusChange,
		},
	}
}

// second returns the attempt that plans again, with the images that this one has built.
func (a *attempt) second() *attempt {
	options := a.options
	options.Rebuild = false
	next := newAttempt(a.p, a.client, options)
	next.isSecond = true
	next.builds.pushed = a.builds.pushed
	return next
}
