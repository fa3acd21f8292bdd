package images

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/run"
)

func (h handlers) pullAhead(r *handler.Request, in api.ImagePull) (*api.Image, error) {
	ref, err := parse(in.Name)
	if err != nil {
		return nil, err
	}
	if in.Set, err = setOf(r.Caller, in.Set); err != nil {
		return nil, err
	}
	if in.Keep <= 0 {
		return nil, api.BadRequest("the time to keep it must be above 0")
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	record := &registry.Image{Version: registry.RecordVersion, Name: ref.String(), Digest: ref.Digest, Set: in.Set,
		Who: r.Caller.Author(), KeepMs: in.Keep.Milliseconds()}
	if r.Caller.IsDeployer() {
		record.DeployerSets = r.Caller.Sets
	}
	if pushed := p.Images.Pushed(in.Set, in.Name); pushed != nil {
		record.Digest, record.Architecture = pushed.Digest, pushed.Architecture
	}
	machines, err := chooseMachines(p, ref, record.Architecture, in.Machines)
	if err != nil {
		return nil, err
	}
	for _, m := range machines {
		record.AheadOn = append(record.AheadOn, string(m))
	}
	record.AheadOn = withEarlier(p, record) // only with its machines does the record have its ID
	if err := h.add(r.Context(), r.Caller, record); err != nil {
		return nil, err
	}
	r.Audit.Add("image", ref.Familiar(), "machines", len(machines))
	return new((&images.Record{Image: record, Ref: ref}).Describe(p)), nil
}

// withEarlier adds the machines of the record that this one replaces, so that they keep the image.
// It leaves out those that fail, because the caller waits for all.
func withEarlier(p *status.Snapshot, record *registry.Image) []string {
	machines := record.AheadOn
	all, _ := images.WithMachines(p.View)
	if at := slices.IndexFunc(all, func(r *images.Record) bool { return r.ID == images.ID(record) }); at >= 0 {
		for _, place := range all[at].Describe(p).Machines {
			if place.Problem == "" {
				machines = append(machines, string(place.Machine))
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(machines)))
}

// chooseMachines returns the named machines, or those with units of the image's repository, or all.
func chooseMachines(p *status.Snapshot, ref run.Image, architecture string, named []string) (chosen []registry.MachineID, _ error) {
	for _, text := range named {
		m, err := p.Find(text)
		if err != nil {
			return nil, err
		}
		chosen = append(chosen, m)
	}
	if len(chosen) == 0 {
		chosen = images.MachinesWith(p, ref)
	}
	if len(chosen) == 0 {
		for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
			if images.CanKeep(p, m, cmp.Or(architecture, p.Machine(m).Record.GetFacts()[registry.FactArch])) {
				chosen = append(chosen, m)
			}
		}
	}
	if len(chosen) == 0 {
		return nil, api.Conflict("no machine can take it; see clusterctl list-machines")
	}
	return slices.Compact(slices.Sorted(slices.Values(chosen))), nil
}

// remove deletes records. The leader then withdraws their orders.
func (h handlers) remove(r *handler.Request, in api.ImageRemoval) (*api.Images, error) {
	ref, err := parse(in.Name)
	if err != nil {
		return nil, err
	}
	set, err := setOf(r.Caller, in.Set)
	if err != nil {
		return nil, err
	}
	removed := &api.Images{}
	_, err = h.Update(r.Context(), func(p *status.Snapshot) (preconditions []registry.Precondition, ops []registry.Op,
		_ error) {
		all, _ := images.WithMachines(p.View)
		users, otherSet := images.Users(p, all), ""
		removed.Images = nil
		for _, record := range all {
			names, used := users[record.ID]
			used = used && record.IsPushed() // units don't need the record of a pull
			switch {
			case !images.IsSame(record.Ref, ref):
			case record.Set != set && r.Caller.Sees(record.Set):
				otherSet = record.Set
			case record.Set != set:
			case used && images.IsOldTarget(p, record):
				return nil, nil, api.Conflict("only old versions have %.19s; it is removed by itself once none has, or when a machine needs its space", record.Digest)
			case used && len(names) > 0 && r.Caller.Sees(registry.Lookup[registry.Unit](p.View, registry.UnitKey(names[0])).GetSet()):
				return nil, nil, api.Conflict("%s has %.19s, in its present or a kept version; destroy that unit first", names[0], record.Digest)
			case used:
				return nil, nil, api.Conflict("a kept release or a unit of another application has %.19s; it is removed by itself once none has", record.Digest)
			case len(ops) < registry.OpsMin:
				preconditions, ops = append(preconditions, p.View.Unchanged(registry.ImageKey(record.ID))), append(ops, registry.Op{Delete: registry.Single(registry.ImageKey(record.ID))})
				removed.Images = append(removed.Images, record.Describe(p))
			}
		}
		switch {
		case len(ops) > 0:
			return preconditions, ops, nil
		case otherSet != "":
			return nil, nil, api.NotFound("it belongs to the application %s; add --set %[1]s", otherSet)
		case set != "":
			return nil, nil, api.NotFound("no image %s was pushed or pulled ahead in the application %s; see clusterctl image list", ref.Familiar(), set)
		}
		return nil, nil, api.NotFound("no image %s was pushed or pulled ahead; see clusterctl image list", ref.Familiar())
	})
	if err == nil {
		r.Audit.Add("image", ref.Familiar(), "set", cmp.Or(set, "none"))
	}
	return removed, err
}
