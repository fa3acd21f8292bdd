package node

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// keepFloor saves the floor on a machine without a running etcd member.
func (d *daemon) keepFloor(view registry.View) {
	if err := d.id.KeepFloor(version.Floor(view)); err != nil {
		d.log.Warn("the cluster's floor is not kept yet", "error", err)
	}
}

// followFloor keeps a control machine's saved floor up to date until ctx ends.
func (c *controller) followFloor(ctx context.Context, copied *registry.Cache) {
	if c.member != nil {
		c.member.FollowFloor(ctx, c.id.KeyPrefix, c.id.RaiseFloor)
		return
	}
	for backoff.Sleep(ctx, time.Second) {
		if view := copied.View(); view.Revision() > 0 {
			c.keepFloor(view)
		}
	}
}
