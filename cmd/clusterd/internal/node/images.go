package node

import (
	"context"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/imagecache/peers"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
)

func (d *daemon) newExchange(machines control.Peers) (*peers.Exchange, error) {
	store, err := image.Open(image.Dir)
	return peers.New(peers.Config{
		Machine: d.id.Machine, Cluster: d.id.Cluster, Store: store, Log: d.log, Peer: machines.Client, Tool: peers.NewTool(d.NsrunPath),
		Sources: func(ctx context.Context, in api.ImageName) (api.ImageSources, error) {
			return identity.CallControl(ctx, d.certificates, calls.ImageSourcesCall, in)
		},
		Rank: func(ctx context.Context, in calls.EvictionQuery) (calls.ImageRanking, error) {
			return identity.CallControl(ctx, d.certificates, calls.RankImagesCall, in)
		},
		GiveUp: func(ctx context.Context, in calls.EvictionQuery) error {
			_, err := identity.CallControl(ctx, d.certificates, calls.EvictImagesCall, in)
			return err
		},
		CheckNeed: func(ctx context.Context, in api.ImageNeed) error {
			_, err := identity.CallControl(ctx, d.certificates, calls.ImageNeedCall, in)
			return err
		},
	}), err
}
