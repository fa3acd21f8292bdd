package provision

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

func (p *Plan) planNetworks(ctx context.Context, networks []compose.Network, own []deploy.File) error {
	if len(networks) == 0 {
		return nil
	}
	found, err := cli.Lookup(ctx, p.client, output.Map(networks, func(n compose.Network) unit.Name { return n.Unit }))
	if err != nil {
		return err
	}
	for _, n := range networks {
		if u := found[n.Unit]; u.Known && u.Target != api.TargetGone || slices.ContainsFunc(own, func(f deploy.File) bool { return f.Name == n.Unit }) {
			continue
		}
		switch _, err := p.client.DryRunApply(ctx, networkRequest(n, "")); {
		case api.ExitCode(err) == api.ExitRefused: // a deployer doesn't see a network that exists, either
			return api.Refused("%s: this network is shared between applications, and a deployer's units may join only the networks of their own application; "+
				"use a network that is not external, or have an operator apply the application", n.Unit)
		case err == nil:
			p.networks = append(p.networks, n)
		case api.IDOf(err) != api.OtherText: // otherwise it has been created meanwhile
			return fmt.Errorf("check %s: %w", n.Unit, err)
		}
	}
	return nil
}

// AddNetworks adds the networks that Do would create to a scenario.
func (p *Plan) AddNetworks(s *api.Scenario) {
	for _, n := range p.networks {
		addUnit(s, n.Unit, n.Text)
	}
}

// createNetwork leaves a network as it is if another apply has created it meanwhile.
func (p *Plan) createNetwork(ctx context.Context, n compose.Network, why string) error {
	if _, err := p.client.Apply(ctx, networkRequest(n, why)); err != nil && api.IDOf(err) != api.OtherText {
		return err
	}
	return nil
}

// networkRequest launches the network as an application would, so that an application can adopt it as it is.
func networkRequest(n compose.Network, why string) api.Apply {
	hash := unit.HashOf(n.Text)
	return api.Apply{Files: map[unit.Hash][]byte{hash: n.Text}, Changes: []api.Change{{Name: n.Unit, File: hash, Target: api.TargetLaunched}}, Why: why}
}
