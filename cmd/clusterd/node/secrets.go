package node

import (
	"context"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/cmd/clusterd/identity"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// secretsOf asks a control machine for the values of the secrets of a unit here. A
// control machine asks in the same way.
func (d *daemon) secretsOf(ctx context.Context, u unit.Name) (map[string]agent.Secret, error) {
	got, err := identity.CallControl(ctx, d.certificates, (*api.Client).UnitSecrets, api.UnitSecretsRequest{Unit: u})
	if err != nil {
		return nil, err
	}
	secrets := map[string]agent.Secret{}
	for name, s := range got.Secrets {
		secrets[name] = agent.Secret{Revision: s.Revision, Text: s.Text}
	}
	return secrets, nil
}
