package provision

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// Secrets returns the names of the secrets that get new values.
func (p *Plan) Secrets() []string {
	return output.Map(p.secrets, func(v api.SecretValue) string { return v.Name })
}

func (p *Plan) planSecrets(ctx context.Context, secrets []compose.Secret, cluster deploy.Cluster) error {
	lacking := map[unit.Name][]string{}
	values := output.Map(secrets, func(s compose.Secret) api.SecretValue { return api.SecretValue(s) })
	for _, batch := range batches(values) {
		answer, err := api.DryRunStoreSecretsCall.Do(ctx, p.client, api.SecretValues{Secrets: batch, Set: p.set})
		if err != nil {
			return fmt.Errorf("compare the secrets of the application %s: %w", p.set, err)
		}
		for i, s := range answer.Secrets {
			if !s.Changed {
				continue
			}
			p.secrets = append(p.secrets, batch[i])
			p.Changed = append(p.Changed, s)
			for _, name := range s.OldUnits {
				lacking[name] = append(lacking[name], s.Name)
			}
		}
	}
	changed := p.Secrets()
	update := func(u api.Unit) api.Unit {
		others := slices.DeleteFunc(slices.Clone(u.OldSecrets), func(name string) bool { return slices.Contains(changed, name) })
		u.OldSecrets = append(others, lacking[u.Name]...)
		slices.Sort(u.OldSecrets)
		return u
	}
	for name, u := range cluster.Units {
		cluster.Units[name] = update(u)
	}
	for i, u := range cluster.Instances {
		cluster.Instances[i] = update(u)
	}
	return nil
}

func (p *Plan) storeSecrets(ctx context.Context, why string) error {
	for _, batch := range batches(p.secrets) {
		stored, err := api.StoreSecretsCall.Do(ctx, p.client, api.SecretValues{Secrets: batch, Set: p.set, Why: why})
		if err != nil {
			return fmt.Errorf("store the secrets of the application %s: %w", p.set, err)
		}
		p.Repositories = append(p.Repositories, stored.Repositories...)
	}
	return nil
}

// batches splits values so that each part fits into one request.
func batches(values []api.SecretValue) (all [][]api.SecretValue) {
	bytes := 0
	for _, v := range values {
		if bytes += len(v.Text); all == nil || len(all[len(all)-1]) == api.SecretValuesMax || bytes > api.SecretValuesSizeMax {
			all, bytes = append(all, nil), len(v.Text)
		}
		all[len(all)-1] = append(all[len(all)-1], v)
	}
	return all
}
