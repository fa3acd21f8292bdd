package ownership

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/policy/quota"
)

// A set gets safe settings together with its first deployer's certificate. They
// are written into its grant, so an admin sees and changes them like any other.

// AwaitsDefaults says whether a set gets the settings of [Defaults] with its next deployer.
func AwaitsDefaults(view registry.View, set string) bool {
	if IsDeployed(view, set) {
		return false
	}
	namesSet := func(c *registry.OperatorCertificate) bool { return slices.Contains(c.Sets, set) }
	for rec := range view.Range(registry.Prefix(registry.OperatorsPrefix)) {
		person, _ := registry.Decode[registry.Operator](rec)         // one that can't be read admits nobody
		if slices.ContainsFunc(person.GetCertificates(), namesSet) { // a revoked one counts: it is being replaced
			return false
		}
	}
	return true
}

// Defaults returns the writes that go with the listing of a deployer's certificate for these sets.
// Limits that an admin has set already stay.
func Defaults(view registry.View, sets []string) (preconditions []registry.Precondition, ops []registry.Op, err error) {
	for _, set := range sets {
		if !AwaitsDefaults(view, set) {
			continue
		}
		key := registry.GrantKey(set)
		g := &registry.Grant{}
		if rec, found := view.Get(key); found {
			if g, err = registry.Decode[registry.Grant](rec); err != nil {
				return nil, nil, err
			}
		}
		g.Isolated = true
		g.RecordBytes = cmp.Or(g.RecordBytes, quota.DefaultRecordBytes)
		g.ImageBytes = cmp.Or(g.ImageBytes, quota.DefaultImageBytes)
		g.WorkersOnly = g.WorkersOnly || CanSpareControlMachines(view) && isEmpty(view, set)
		preconditions = append(preconditions, view.Unchanged(key))
		ops = append(ops, registry.Op{Key: key, Value: registry.Encode(g)})
	}
	return preconditions, ops, nil
}

// CanSpareControlMachines says whether a new set can be kept off the control machines at no cost. That
// needs a machine that is not about to become one. It must not end a copy of the registry, either,
// which no ordinary machine keeps while a set relies on it not having the cluster's keys.
func CanSpareControlMachines(view registry.View) bool {
	if registry.Lookup[registry.Learner](view, registry.LearnerKey).GetMachine() != "" {
		return false
	}
	missing := cmp.Or(int(registry.Lookup[registry.Cluster](view, registry.ClusterKey).GetMembersWanted()), 3)
	for range view.Range(registry.Prefix(registry.MembersPrefix)) {
		missing--
	}
	return slices.ContainsFunc(OtherMachines(view), func(id registry.MachineID) bool {
		return missing <= 0 || registry.Lookup[registry.Machine](view, registry.MachineKey(id)).GetEtcdPeer() == ""
	})
}

// isEmpty says that a set has no unit that would have to move, and no volume that it would leave behind.
func isEmpty(view registry.View, set string) bool {
	for rec := range view.Range(registry.Prefix(registry.UnitsPrefix)) {
		if u, _ := registry.Decode[registry.Unit](rec); u.GetSet() == set {
			return false
		}
	}
	for rec := range view.Range(registry.Prefix(registry.VolumeOwnersPrefix)) {
		if owner, _ := registry.Decode[registry.Owner](rec); owner.GetSet() == set {
			return false
		}
	}
	return true
}
