package node

import (
	"context"
	"errors"
	"time"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/registry"
)

// tellStatus keeps systemd's status line and the list of control machines up to date.
func (c *controller) tellStatus(ctx context.Context, e *engine.Engine, copied *registry.Copy) {
	told := ""
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for seconds := 0; ; seconds++ {
		if copied.Revision() > 0 {
			if seconds%10 == 0 || len(c.id.Around) < gossipersMax { // few are read in no time, and each counts
				c.seekMachines(copied.View())
			}
			c.learnMembers(copied.View())
		}
		if c.membership == nil && seconds%10 == 0 {
			c.askOutside(ctx)
		}
		if status := c.status(e); status != told && ctx.Err() == nil {
			notify(c.log, "STATUS="+status)
			told = status
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// status returns this control machine's status in one line.
func (c *controller) status(e *engine.Engine) string {
	status := "control machine of cluster " + c.id.Cluster
	if c.removed.Load() {
		status = "removed from the cluster; its etcd member runs until the others can do without it"
	}
	frozen := e.Frozen()
	switch {
	case !c.conn.HasLeader():
		status += "; etcd has no quorum: units stay as they are, nothing can be changed"
	case c.unread != nil:
		status += "; units stay as they are, nothing can be changed: " + c.unread.Error()
	case frozen != "":
		status += "; the engine decides nothing: " + frozen
	case e.Leading():
		status += "; its engine leads"
	}
	if notice := c.room.Space().Notice(); notice != "" {
		status += "; " + notice
	}
	return status
}

// ordinaryStatus returns the one-line status of a machine without a running etcd member.
func (d *daemon) ordinaryStatus(read bool) string {
	status := "machine of cluster " + d.id.Cluster
	if !read {
		status = "machine; looking for the cluster's gates"
	}
	if why := d.memberFault().why; why != "" {
		status += "; its etcd member is down: " + why
	}
	return status
}

// askOutside finds out whether an outside etcd serves this machine, and logs when that
// changes: nothing else would show it, since watches wait for it silently.
func (c *controller) askOutside(ctx context.Context) {
	_, err := c.store.Range(ctx, registry.Single(registry.ClusterKey))
	if ctx.Err() != nil {
		return
	}
	before := c.unread
	c.unread = err
	if (err == nil) == (before == nil) && errors.Is(err, registry.ErrRefused) == errors.Is(before, registry.ErrRefused) {
		return
	}
	if err != nil {
		c.log.Warn("outside etcd doesn't serve this machine; units stay as they are", "error", err)
	} else {
		c.log.Info("outside etcd serves this machine again")
	}
}
