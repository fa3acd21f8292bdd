package node

import (
	"context"

	"github.com/clusterd/clusterd/agent/machine"
)

// watchOwnRoutes gives the machine's routes to its agent, and keeps them for the next one.
func (d *daemon) watchOwnRoutes(ctx context.Context) {
	const warning = "new overlay networks may overlap this machine's routes"
	err := machine.WatchRoutes(ctx, func(routes []string, err error) {
		if err != nil {
			d.log.Warn(warning, "error", err)
			return
		}
		d.network.Routes.Store(&routes)
		d.reportNetwork()
	})
	if err != nil {
		d.log.Warn(warning, "error", err)
	}
}

func (d *daemon) reportNetwork() {
	if a := d.agent.Load(); a != nil {
		a.SetNetwork(&d.network)
	}
}
