package deploy

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// StateOf returns how an instance is, by the same rule as the cluster's. The API does not tell a port that may
// still open from one that is overdue, so both count as starting.
func StateOf(s api.UnitState) registry.InstanceState {
	o := &registry.Observed{
		Active: s.Active, Sub: s.Sub, Result: s.Result, Reason: s.Reason, Health: s.Health, Untried: s.Untried,
		Frozen: s.Frozen,
	}
	if s.Ingress != "" && !s.Withdrawn {
		o.Backend = &registry.Backend{}
	}
	switch s.Watch {
	case api.WatchDoubted:
		o.Watch = registry.WatchState_WATCH_DOUBTED
	case api.WatchFailed:
		o.Watch = registry.WatchState_WATCH_FAILED
	}
	return o.State()
}
