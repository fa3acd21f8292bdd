package provision

import (
	"context"
	"fmt"
	"io"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// Plan is the part of an application's Needs that the cluster lacks. The zero Plan has nothing to do.
type Plan struct {
	// Repositories are the secrets for backups that Do has stored.
	Repositories []string

	// Changed are the secrets that get new values.
	Changed []api.SecretResult

	Notes []string // about what is left out

	client   *api.Client
	set      string
	networks []compose.Network
	seeds    []placedSeed
	secrets  []api.SecretValue
}

// NewPlan finds the networks and secrets that the cluster lacks; seeds follow with [Plan.AddSeeds].
// It notes in cluster which units will lack the secrets' values, and changes nothing else.
func NewPlan(ctx context.Context, client *api.Client, needs compose.Needs, set deploy.Set, cluster deploy.Cluster) (Plan, error) {
	p := Plan{client: client, set: set.Name}
	if err := p.planNetworks(ctx, needs.Networks, set.Files); err != nil {
		return p, err
	}
	err := p.planSecrets(ctx, needs.Secrets, cluster)
	return p, err
}

// Seeds reports whether Do would fill a volume.
func (p *Plan) Seeds(volume string) bool {
	for _, s := range p.seeds {
		if s.Volume == volume {
			return true
		}
	}
	return false
}

// HasWork reports whether Do would change the cluster.
func (p *Plan) HasWork() bool { return len(p.networks)+len(p.seeds)+len(p.secrets) > 0 }

// Print writes a line for each thing that Do would change.
func (p *Plan) Print(w io.Writer) {
	for _, n := range p.networks {
		fmt.Fprintf(w, "%-9s %s (new, shared, in no application)\n", "network", n.Unit)
	}
	for _, s := range p.seeds {
		fmt.Fprintf(w, "%-9s %s (new, on %s, %s)\n", "volume", s.Volume, s.hostname, s.origin())
	}
	for _, s := range p.secrets {
		fmt.Fprintf(w, "%-9s %s (new value)\n", "secret", s.Name)
	}
}

// Each calls visit for each thing that the plan provides, with its kind and a verb.
func (p *Plan) Each(visit func(kind, name, action string)) {
	for _, n := range p.networks {
		visit("network", string(n.Unit), "create")
	}
	for _, s := range p.seeds {
		visit("volume", s.Volume, "create")
	}
	for _, s := range p.secrets {
		visit("secret", s.Name, "set")
	}
}

// Do carries out the plan, and reports each filled volume to w. It changes no unit of the application.
// Secrets come last, so that a seed that fails leaves their values as they were.
func (p *Plan) Do(ctx context.Context, why string, w io.Writer) error {
	for _, n := range p.networks {
		if err := p.createNetwork(ctx, n, why); err != nil {
			return fmt.Errorf("create %s: %w", n.Unit, err)
		}
	}
	for _, s := range p.seeds {
		if err := p.fill(ctx, s, w); err != nil {
			return seedError(s.Seed, err)
		}
	}
	return p.storeSecrets(ctx, why)
}
