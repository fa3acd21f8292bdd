package workflow

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/provision"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// planProvision finds the secrets and networks that the cluster lacks, and notes in cluster which
// units will lack the values.
func (a *attempt) planProvision(ctx context.Context, set deploy.Set, cluster deploy.Cluster) (err error) {
	switch {
	case a.env.Needs.IsEmpty():
		return nil
	case a.set == nil:
		return cli.UsageError("apply: these files bring secrets, data or networks, which need an application; name one with --set NAME")
	}
	a.provision, err = provision.NewPlan(ctx, a.client, a.env.Needs, set, cluster)
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	a.request.AssumeSecrets = a.provision.Secrets()
	return nil
}

// planSeeds finds the volumes to fill, and their machines, which follow from the plan of the units.
func (a *attempt) planSeeds(ctx context.Context, cluster deploy.Cluster) error {
	if err := a.provision.AddSeeds(ctx, a.env.Needs.Seeds, a.plan, cluster); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	return nil
}

// provide gives the cluster what the release needs.
func (a *attempt) provide(ctx context.Context) error {
	if err := a.provision.Do(ctx, a.options.Why, a.p.Stdout); err != nil {
		return fmt.Errorf("apply: %w; no unit of the application was changed", err)
	}
	a.p.TryRepositories(ctx, a.client, a.provision.Repositories)
	return nil
}

// lookUpProvided returns the cluster's inventory, with the secrets that this apply sets.
func (a *attempt) lookUpProvided(ctx context.Context) (provision.Inventory, error) {
	n, err := provision.ReadInventory(ctx, a.client)
	for _, name := range a.provision.Secrets() {
		n.AssumeSecret(name)
	}
	return n, err
}
