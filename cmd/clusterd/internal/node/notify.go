package node

import (
	"context"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/engine/task/notify"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/delivery"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/status/attention"
)

// deliverer runs the clusterd-notify that is beside this program.
func deliverer() delivery.Func {
	self, _ := os.Executable() // without it, each delivery says that the program is missing
	return delivery.Program(filepath.Join("/", filepath.Dir(self), delivery.ProgramName))
}

// notify sends notifications while this machine leads.
func (c *controller) notify(ctx context.Context, copied *registry.Cache, store registry.Store, leader registry.Precondition) error {
	authority, err := c.id.PKI.Authority()
	if err != nil {
		return err
	}
	notify.Run(ctx, notify.Config{
		Cluster: c.id.Cluster, Cache: copied, Store: store, Leader: leader, Log: c.log,
		Find: func(ctx context.Context) ([]attention.Problem, error) {
			return attention.Current(c.server.Problems(ctx))
		},
		Send: monitorcalls.NotificationSender{Authority: authority, Deliver: deliverer()}.Send,
	})
	return nil
}
