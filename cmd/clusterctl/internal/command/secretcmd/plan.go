package secretcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
)

// setResult has each secret that was given, whether it changes or not.
type setResult struct {
	cli.Facts
	Secrets []api.SecretResult `json:"secrets"`
}

// restartsForSecret is false for a finished job, which doesn't run again for a secret.
func restartsForSecret(u api.Unit) bool {
	return u.Target == api.TargetLaunched && !u.Finished || isStartedByAnother(u)
}

// isStartedByAnother reports whether a service runs without being launched, as behind a socket. A oneshot job
// is never active.
func isStartedByAnother(u api.Unit) bool {
	isActive := func(s api.UnitState) bool { return s.Assigned == api.TargetLoaded && s.Active == "active" }
	return u.Target != api.TargetLaunched && slices.ContainsFunc(u.States, isActive)
}

func reportSecrets(p *cli.Program, set api.SecretsSet) {
	p.Report.Set(setResult{Secrets: set.Secrets})
	for _, s := range set.Secrets {
		if s.Changed {
			p.Report.Changed(cli.Change{Kind: "secret", Name: s.Name, Action: "set"})
		}
	}
	for _, u := range set.Units {
		if restartsForSecret(u) {
			p.Report.Changed(cli.Change{Kind: "unit", Name: string(u.Name), Action: "restart"})
		}
	}
}

// planSecrets is the dry run of secret set.
func planSecrets(ctx context.Context, p *cli.Program, client *api.Client, values api.SecretValues) error {
	set, err := rpc.Do(ctx, client, unitcalls.DryRunSetSecretsCall, values)
	if err != nil {
		return fmt.Errorf("secret set: %w", err)
	}
	reportSecrets(p, set)
	for _, s := range set.Secrets {
		if s.Changed {
			fmt.Fprintf(p.Stdout, "Secret %s would be set, revision %d\n", s.Name, s.Revision)
		} else {
			fmt.Fprintf(p.Stdout, "Secret %s has this value already\n", s.Name)
		}
	}
	for _, u := range set.Units {
		if restartsForSecret(u) {
			fmt.Fprintf(p.Stdout, "Unit %s would be restarted\n", u.Name)
		}
	}
	p.NoteAll(set.Notes)
	return nil
}
