package node

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/agent/systemd/failures"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/catalog"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// watchServices keeps the failed per-machine services in the machine's record, until ctx ends.
func (d *daemon) watchServices(ctx context.Context) {
	var units []unit.Name
	for _, s := range catalog.All() {
		if s.Name != service.Daemon().Name { // the other machines notice its failure
			units = append(units, unit.Name(s.ServiceName()), unit.Name(s.TriggerName()))
		}
	}
	failures.Watch(ctx, d.driver, slices.Compact(units), d.log, func(failed registry.FailedServices) {
		d.failedServices.Store(&failed)
		d.reportFaults()
	})
}
