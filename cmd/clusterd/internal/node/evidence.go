package node

import (
	"context"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// evidenceMax allows for a probe of each version that hangs.
const evidenceMax = 3 * evidence.ProbeTimeout

// askForEvidence asks a control machine what the proxies have seen of a unit here.
func (d *daemon) askForEvidence(ctx context.Context, u unit.Name, r evidence.Request) (evidence.Report, error) {
	client, err := api.Dial(strings.Join(d.controlEndpoints(), ","), d.id.Credentials.ClientTLS(pki.Control))
	if err != nil {
		return evidence.Report{}, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, evidenceMax)
	defer cancel()
	return withPreviousRelease(rpc.Do(ctx, client, rpc.At(evidence.Call, string(u)), r))
}
