package node

import (
	"context"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/backupverifier"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/verification"
)

func (c *controller) backupVerifier(copied *registry.Cache, leader registry.Precondition) backupverifier.Verifier {
	return backupverifier.Verifier{
		Cache: copied, Store: c.store, Leader: leader, Log: c.log, Ask: c.askToVerify,
		Secret: func(p *status.Snapshot, name string) ([]byte, error) {
			authority, err := c.id.PKI.Authority()
			if err != nil {
				return nil, err
			}
			return secrets.Current(p, authority, name)
		},
	}
}

func (c *controller) askToVerify(
	ctx context.Context, p *status.Snapshot, m registry.MachineID, order verification.Order,
) (verification.Result, error) {
	client, err := c.server.Peers.Client(m, p.Machine(m).Record.GetApi())
	if err != nil {
		return verification.Result{}, err
	}
	return rpc.Do(ctx, client, verification.LocalCall, order)
}
