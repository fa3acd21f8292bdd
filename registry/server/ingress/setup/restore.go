package setup

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// write enables the ingress, or disables it if settings is nil.
func (h handlers) write(r *handler.Request, settings *registry.Ingress) error {
	_, err := h.writer.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		change := &registry.IngressChange{Epoch: registry.Lookup[registry.Cluster](p.View, registry.ClusterKey).GetEpoch(), Revision: int64(p.View.Revision()) + 1}
		op := registry.Op{Delete: registry.Single(registry.IngressKey)}
		if settings != nil {
			box, err := secret.BoxOf(h.authority)
			if err != nil {
				return nil, nil, err
			}
			op = registry.Op{Key: registry.IngressKey, Value: registry.Encode(settings)}
			change.Sealed = box.Seal(change.SealName(h.Cluster), uint64(change.Revision), op.Value)
		}
		preconditions, ops, err := admitDNS01(p, settings)
		ops = append(ops, op, registry.Op{Key: registry.IngressChangeKey, Value: registry.Encode(change)})
		return append(preconditions, p.View.Unchanged(registry.IngressChangeKey)), ops, err
	})
	return err
}

// restore repeats a change that was made after the backup.
func (h handlers) restore(r *handler.Request, saved ingress.SavedChange) error {
	change, settings, err := h.unseal(saved)
	if err != nil {
		return api.BadRequest("these are no settings of this cluster's ingress: %v; set them again: clusterctl ingress enable", err)
	}
	p, err := h.Fresh(r.Context())
	if err != nil || !change.After(ingress.LastChange(p.View)) {
		return err
	}
	if err := checkUnitsKnown(p, registry.MachineID(r.Caller.ID.Name)); err != nil {
		return err
	}
	if err := h.setAddressUnit(r, p, settings); err != nil {
		return err
	}
	preconditions := []registry.Precondition{p.View.Unchanged(registry.IngressKey),
		p.View.Unchanged(registry.IngressChangeKey)}
	_, err = h.writer.Commit(r.Context(), preconditions,
		[]registry.Op{{Key: registry.IngressKey, Value: registry.Encode(settings)}, {Key: registry.IngressChangeKey, Value: registry.Encode(change)}})
	if err == nil {
		h.Log.Info("settings of the ingress restored from an ingress machine", "machine", r.Caller.ID.Name)
	}
	return err
}

func (h handlers) unseal(saved ingress.SavedChange) (*registry.IngressChange, *registry.Ingress, error) {
	change, err := registry.Decode[registry.IngressChange](registry.Record{Key: registry.IngressChangeKey, Value: saved.Record})
	if err != nil {
		return nil, nil, err
	}
	box, err := secret.BoxOf(h.authority)
	if err != nil {
		return nil, nil, err
	}
	text, err := box.Open(change.SealName(h.Cluster), uint64(change.Revision), change.Sealed)
	if err != nil {
		return nil, nil, err
	}
	settings, err := registry.Decode[registry.Ingress](registry.Record{Key: registry.IngressKey, Value: text})
	return change, settings, err
}

// checkUnitsKnown refuses while a new table of routes could lack units that run. Without an
// ingress in the registry, the proxies serve those from their last table.
func checkUnitsKnown(p *status.Snapshot, caller registry.MachineID) error {
	if recordOf(p) != nil {
		return nil
	}
	if !p.Machine(caller).Reachable() {
		return api.Conflict("this machine has not reported its units yet")
	}
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if p.Machine(m).State == api.StateSilent {
			return api.Conflict("%s has not reported its units yet", p.Called(m))
		}
	}
	for rest, rec := range registry.Under[string](p.View, registry.ObservedPrefix) {
		_, name, _ := registry.CutMachineUnit(rest)
		report, _ := registry.Decode[registry.Observed](rec) // one that can't be read has no route
		differs := report.GetFile() != registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetFile()
		if report.GetActive() == "active" && differs && name != unit.IngressAddress {
			return api.Conflict("units were started or changed after the backup, and would lose their routes; see clusterctl adopt")
		}
	}
	return nil
}
