package node

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// keepMinVersion saves the minimum version on a machine without a running etcd member.
func (d *daemon) keepMinVersion(view registry.View) {
	if err := d.id.KeepMinVersion(version.MinVersion(view)); err != nil {
		d.log.Warn("the cluster's minimum version is not kept yet", "error", err)
	}
}

// followMinVersion keeps a control machine's saved floor up to date until ctx ends.
func (c *controller) followMinVersion(ctx context.Context, copied *registry.Cache) {
	if c.member != nil {
		c.member.FollowMinVersion(ctx, c.id.KeyPrefix, c.id.RaiseMinVersion)
		return
	}
	for backoff.Sleep(ctx, time.Second) {
		if view := copied.View(); view.Revision() > 0 {
			c.keepMinVersion(view)
		}
	}
}
