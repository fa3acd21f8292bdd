package workflow

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/ineffective"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/provision"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// advise prints the warnings and notes below the plan. None of them stops the deployment.
func (a *attempt) advise(ctx context.Context) {
	warnOfRemovals(a.p, a.plan, a.members)
	warnOfSurplus(a.p, a.surplus)
	a.warnOfUnsetSecrets(ctx)
	warnOfRootlessChecks(a.p, a.plan)
	a.p.WarnEach(a.plan.RequiredOneshots())
	a.noteRelease()
	warnOfIneffective(ctx, a.p, a.client, a.plan)
	a.p.WarnEach(a.plan.Cycles())
	a.adviseOnQuorums(ctx)
	a.p.NoteAll(a.provision.Notes)
}

// warnOfUnsetSecrets names the secrets that affected units need and nobody has set, once for
// all instances of a template. The cluster is asked only if the units name any.
func (a *attempt) warnOfUnsetSecrets(ctx context.Context) {
	has := sync.OnceValues(func() (provision.Inventory, error) { return a.lookUpProvided(ctx) })
	var warnings []string
	for _, s := range a.plan {
		isUnaffected := s.Action == deploy.Keep && s.Effect == deploy.NoEffect
		if s.Text == nil || isUnaffected || len(a.source(s).Secrets()) == 0 {
			continue
		}
		inventory, err := has()
		if err != nil {
			return // this is only advice, and a viewer may not list secrets
		}
		warnings = append(warnings, inventory.UnsetSecrets(a.source(s))...)
	}
	a.p.WarnEach(warnings)
}

// warnOfIneffective warns of the lines without effect in the files that the plan sends.
func warnOfIneffective(ctx context.Context, p *cli.Program, client *api.Client, plan deploy.Plan) {
	var sent []deploy.File
	var given []unit.Name
	for _, s := range plan {
		if s.Change.File != "" {
			sent = append(sent, s.File)
		}
		if s.Action != deploy.Remove {
			given = append(given, s.Name)
		}
	}
	ineffective.Warn(ctx, p, client, sent, given)
}

// warnOfSurplus names the instances that run beyond their template's Instances=. They are in no application, as
// after scale, so apply must not remove them.
func warnOfSurplus(p *cli.Program, surplus []deploy.Surplus) {
	for _, s := range surplus {
		const format = "%s has Instances=%d, but these were started outside the application, and keep running: %s; raise the number, or remove them: clusterctl scale %s %[2]d"
		template := phrase.ShellWord(string(s.Template.Name))
		p.Warn(fmt.Sprintf(format, s.Template.Path, s.Wanted, phrase.SomeOf(s.Instances), template))
	}
}

// warnOfRemovals warns if the plan removes at least half of the application. A template and its instances
// count once, so fewer instances are no reason.
func warnOfRemovals(p *cli.Program, plan deploy.Plan, members []api.Unit) {
	removed := unitsWith(plan, deploy.Remove)
	goes := make(map[unit.Name]bool, len(removed))
	for _, name := range removed {
		goes[name] = true
	}
	families := map[unit.Name]bool{}
	staying := map[unit.Name]bool{}
	for _, u := range members {
		family := u.Name
		if template, isInstance := u.Name.Template(); isInstance {
			family = template
		}
		families[family] = true
		if !goes[u.Name] {
			staying[family] = true
		}
	}
	if len(removed) == 0 || 2*len(staying) > len(families) {
		return
	}
	const format = "this removes %d of the %d units of the application %s: %s; check that these are the files of that application"
	p.Warn(fmt.Sprintf(format, len(removed), len(members), members[0].Set, phrase.SomeOf(removed)))
}

// warnOfRootlessChecks names the changed units whose checks the cluster never sees: nsrun-health.service
// knows only the containers of root.
func warnOfRootlessChecks(p *cli.Program, plan deploy.Plan) {
	for _, s := range plan {
		_, isInstance := s.Name.Template() // its template gets the warning
		if s.Text == nil || s.Action == deploy.Keep || isInstance {
			continue
		}
		user, _ := s.Runs().Last("Service", "User")
		if slices.Contains([]string{"", "root", "0"}, user.Text) {
			continue
		}
		options, _ := s.Runs().Options(s.Name) // a wrong one is refused
		if _, isChecked := options.HealthCheck(); isChecked {
			continue
		}
		if slices.ContainsFunc(s.Runs().RunFlags("health-cmd"), func(command string) bool { return command != "none" }) {
			p.Note("clusterctl: warning: %s: with User= in [Service], the container's own health check is not run after its start; write the check as HealthCheck= in [X-Cluster]", s.Name)
		}
	}
}
