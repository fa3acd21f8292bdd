package acknowledgements

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// unitsPerCommit fits into a transaction of any etcd.
const unitsPerCommit = 100

func (h handlers) repair(r *handler.Request, in monitorcalls.Repair) error {
	if in.Release != "" {
		if err := h.repairRelease(r, in); err != nil {
			return err
		}
	}
	for names := range slices.Chunk(slices.Sorted(maps.Keys(in.Units)), unitsPerCommit) {
		if err := h.repairUnits(r, in, names); err != nil {
			return err
		}
	}
	r.Audit.Skip = len(r.Audit.Changes) == 0
	return nil
}

func (h handlers) repairRelease(r *handler.Request, in monitorcalls.Repair) error {
	if !r.Caller.Sees(in.Set) {
		return api.Refused("this application is refused to %s; name one of your applications", r.Caller)
	}
	var repaired *registry.Release
	_, err := h.writer.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		repaired = nil
		record, precondition, err := apps.Read(p.View, in.Set)
		latest := apps.Newest(record)
		if latest.GetId() != in.Release || latest.Failure == nil || apps.UnderWay(latest) {
			return nil, nil, err
		}
		latest.Repaired = true
		repaired = latest
		return []registry.Precondition{precondition}, []registry.Op{{Key: precondition.Key, Value: registry.Encode(record)}},
			nil
	})
	if err == nil && repaired != nil {
		r.Audit.Add("set", in.Set, "release", repaired.Number)
	}
	return err
}

func (h handlers) repairUnits(r *handler.Request, in monitorcalls.Repair, names []unit.Name) error {
	var repaired []unit.Name
	plan := func(p *status.Snapshot) (preconditions []registry.Precondition, ops []registry.Op, _ error) {
		repaired = nil
		for _, name := range names {
			key := registry.UnitKey(name)
			u := registry.Lookup[registry.Unit](p.View, key)
			if !r.Caller.Sees(u.GetSet()) {
				return nil, nil, api.Refused("%s: refused to %s; name a unit of your applications", name, r.Caller)
			}
			if u.GetRollout().GetFailed() == "" || u.Rollout.Generation != in.Units[name] {
				continue
			}
			u.Rollout.Repaired = true
			repaired = append(repaired, name)
			preconditions = append(preconditions, p.View.Unchanged(key))
			ops = append(ops, registry.Op{Key: key, Value: registry.Encode(u)})
		}
		return preconditions, ops, nil
	}
	if _, err := h.writer.Update(r.Context(), plan); err != nil {
		return err
	}
	for _, name := range repaired {
		r.Audit.Add("unit", name)
	}
	return nil
}
