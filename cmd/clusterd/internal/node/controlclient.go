package node

import (
	"context"
	"hash/crc32"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/hook/secrets"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// controlClient makes the calls that this machine's hooks and services send to a control machine, with this
// machine's certificate. A control machine calls in the same way.
type controlClient struct {
	config       *config.Config
	id           *identity.Store
	peers        *member.Peers
	certificates *identity.Certificates
}

// endpoints lists the control machines' APIs. A control machine begins with itself, and
// the other machines spread evenly.
func (c *controlClient) endpoints() (urls []string) {
	apis := slices.Sorted(slices.Values(c.peers.APIs()))
	if id := c.id.Snapshot(); len(apis) == 0 && id.HasMember(*c.config) { // in a new cluster's first second
		apis = []string{c.id.HostPort(c.config.APIPort)}
	}
	first := slices.Index(apis, c.id.HostPort(c.config.APIPort))
	if first < 0 {
		first = int(crc32.ChecksumIEEE([]byte(c.id.Machine)) >> 16)
	}
	for i := range apis {
		urls = append(urls, "https://"+apis[(first+i)%len(apis)])
	}
	return urls
}

func (c *controlClient) drainAt(ctx context.Context, endpoint string, u unit.Name) iter.Seq2[ingress.Drain, error] {
	return func(yield func(ingress.Drain, error) bool) {
		client, err := api.Dial(endpoint, c.id.Credentials.ClientTLS(pki.Control))
		if err != nil {
			yield(ingress.Drain{}, err)
			return
		}
		defer client.Close()
		rpc.Lines(ctx, client, rpc.At(ingress.DrainCall, string(u)), api.None{}, "drain "+string(u))(yield)
	}
}

// evidenceMax allows for a probe of each version that hangs.
const evidenceMax = 3 * evidence.ProbeTimeout

// askForEvidence asks a control machine what the proxies have seen of a unit here.
func (c *controlClient) askForEvidence(ctx context.Context, u unit.Name, r evidence.Request) (evidence.Report, error) {
	client, err := api.Dial(strings.Join(c.endpoints(), ","), c.id.Credentials.ClientTLS(pki.Control))
	if err != nil {
		return evidence.Report{}, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, evidenceMax)
	defer cancel()
	return withPreviousRelease(rpc.Do(ctx, client, rpc.At(evidence.Call, string(u)), r))
}

// askCarry takes a control machine at random, so that one that does not answer only costs an attempt.
func (c *controlClient) askCarry(ctx context.Context, in calls.CarryRequest, w io.Writer) error {
	client, err := c.certificates.DialAnyControl()
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = rpc.Copy(ctx, client, calls.CarryCall, in, w)
	return err
}

// secretsOf asks a control machine for the values of the secrets of a unit here. A
// control machine asks in the same way.
func (c *controlClient) secretsOf(ctx context.Context, u unit.Name) (map[string]secrets.Secret, error) {
	got, err := identity.CallControl(ctx, c.certificates, calls.UnitSecretsCall, api.UnitSecretsRequest{Unit: u})
	if err != nil {
		return nil, err
	}
	values := map[string]secrets.Secret{}
	for name, s := range got.Secrets {
		values[name] = secrets.Secret{Revision: s.Revision, Text: s.Text}
	}
	return values, nil
}

func (c *controlClient) reportFence(ctx context.Context, f calls.Fence) error {
	_, err := identity.CallControl(ctx, c.certificates, calls.ReportFenceCall, f)
	return err
}
