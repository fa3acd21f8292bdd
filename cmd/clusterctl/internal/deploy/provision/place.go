package provision

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// place adds the seeds to the plan, each with the machine that the cluster would give its units.
func (p *Plan) place(ctx context.Context, due []placedSeed, steps deploy.Plan, cluster deploy.Cluster) error {
	scenario, users := scenarioOf(due, steps)
	p.AddNetworks(&scenario)
	prospect, err := p.client.Simulate(ctx, scenario)
	if err != nil {
		return fmt.Errorf("find machines for the new volumes: %w", err)
	}
	machines, err := p.client.Machines(ctx)
	if err != nil {
		return err
	}
	for _, s := range due {
		if s.machine, err = machineOf(users[s.Volume], prospect, cluster); err != nil {
			if err := p.leaveOut(s, err); err != nil {
				return err
			}
			continue
		}
		s.hostname = s.machine.Short()
		if i := slices.IndexFunc(machines.Machines, func(m api.Machine) bool { return m.ID == s.machine }); i >= 0 {
			s.hostname = cmp.Or(machines.Machines[i].Hostname, s.hostname)
		}
		p.seeds = append(p.seeds, s)
	}
	return nil
}

// scenarioOf returns the steps as a scenario, and the units that name each seed's volume. Those
// will all have to follow the volume, so in the scenario they require the first of them.
func scenarioOf(due []placedSeed, steps deploy.Plan) (scenario api.Scenario, users map[string][]unit.Name) {
	scenario.Files, users = map[unit.Hash][]byte{}, map[string][]unit.Name{}
	for _, s := range due {
		users[s.Volume] = nil
	}
	for _, step := range steps {
		if step.Action == deploy.Remove {
			scenario.Remove = append(scenario.Remove, step.Name)
		}
		if step.Action == deploy.Remove || step.Name.IsTemplate() {
			continue
		}
		text, concerned := step.Bytes, step.Action != deploy.Keep
		for _, written := range step.Runs().Volumes(step.Name) {
			volume, _ := step.Name.Expand(written) // Volumes returns only names that expand
			others, seeded := users[volume]
			if !seeded {
				continue
			}
			if users[volume], concerned = append(others, step.Name), true; len(others) > 0 {
				own, files := bundle.Cut(text) // their list must stay at the end
				text = bundle.Append(fmt.Appendf(slices.Clip(own), "\n[Unit]\nRequires=%s\n", others[0]), files)
			}
		}
		if concerned {
			addUnit(&scenario, step.Name, text)
		}
	}
	return scenario, users
}

func addUnit(s *api.Scenario, name unit.Name, text []byte) {
	hash := unit.HashOf(text)
	s.Files[hash], s.Add = text, append(s.Add, api.Addition{Unit: name, File: hash})
}

// machineOf returns the one machine on which these units would be.
func machineOf(users []unit.Name, prospect api.Prospect, cluster deploy.Cluster) (registry.MachineID, error) {
	if len(users) == 0 {
		return "", cli.UsageError("no unit of the application uses it; mount it in a unit, or remove it")
	}
	for _, u := range prospect.Pending {
		if slices.Contains(users, u.Unit) {
			return "", cli.Failure(api.ExitUnplaced, "no machine fits its units: %s: %s", u.Unit, u.Text)
		}
	}
	var machines []registry.MachineID
	for _, name := range users {
		if i := slices.IndexFunc(prospect.Moves, func(m api.Move) bool { return m.Unit == name }); i >= 0 {
			machines = append(machines, prospect.Moves[i].To...)
		} else {
			machines = append(machines, output.Map(cluster.Units[name].States, func(s api.UnitState) registry.MachineID { return s.Machine })...)
		}
	}
	if slices.Sort(machines); len(slices.Compact(machines)) != 1 {
		return "", cli.Failure(api.ExitUnplaced, "%s would not run on exactly one machine; keep the volume's units on one machine, or empty the directory", phrase.SomeOf(users))
	}
	return machines[0], nil
}
