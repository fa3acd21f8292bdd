package node

import (
	"context"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// secretsOf asks a control machine for the values of the secrets of a unit here. A
// control machine asks in the same way.
func (d *daemon) secretsOf(ctx context.Context, u unit.Name) (map[string]agent.Secret, error) {
	client, err := d.controlClient()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, controlAnswerMax)
	defer cancel()
	got, err := client.UnitSecrets(ctx, api.UnitSecretsRequest{Unit: u})
	if err != nil {
		return nil, err
	}
	secrets := map[string]agent.Secret{}
	for name, s := range got.Secrets {
		secrets[name] = agent.Secret{Revision: s.Revision, Text: s.Text}
	}
	return secrets, nil
}
