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
		d.ownRoutes.Store(&routes)
		d.reportOwnRoutes()
	})
	if err != nil {
		d.log.Warn(warning, "error", err)
	}
}

func (d *daemon) reportOwnRoutes() {
	a := d.agent.Load()
	if routes := d.ownRoutes.Load(); a != nil && routes != nil {
		a.SetRoutes(*routes)
	}
}
