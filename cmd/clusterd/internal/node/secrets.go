package node

import (
	"context"

	"github.com/clusterd/clusterd/agent/hook/secrets"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit"
)

// secretsOf asks a control machine for the values of the secrets of a unit here. A
// control machine asks in the same way.
func (d *daemon) secretsOf(ctx context.Context, u unit.Name) (map[string]secrets.Secret, error) {
	got, err := identity.CallControl(ctx, d.certificates, calls.UnitSecretsCall, api.UnitSecretsRequest{Unit: u})
	if err != nil {
		return nil, err
	}
	values := map[string]secrets.Secret{}
	for name, s := range got.Secrets {
		values[name] = secrets.Secret{Revision: s.Revision, Text: s.Text}
	}
	return values, nil
}
