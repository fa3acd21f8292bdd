package version

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Rise is the part of a transaction that raises the minimum version. The zero value leaves the minimum version as
// it is.
type Rise struct {
	Preconditions []registry.Precondition
	Ops           []registry.Op
	Notes         []string // tell the user of the consequence
}

// namesMax bounds the machines that a refusal names.
const namesMax = 10

// Raise admits new definitions of units, and returns the rise of the minimum version that must be written
// with them. It refuses while a machine has an earlier release. The view must be unfiltered.
//
// Once the minimum version has risen, no machine holds the cluster back. That includes one that is downgraded
// while the rise is on its way, so the rise needs no guard for the machines.
func Raise(view registry.View) (Rise, error) {
	if MinVersion(view) >= Current {
		return Rise{}, nil
	}
	if err := refuseBesideEarlier(view); err != nil {
		return Rise{}, err
	}
	record := &registry.MinVersion{Release: uint32(Current)}
	rise := Rise{
		Preconditions: []registry.Precondition{view.Unchanged(registry.MinVersionKey)},
		Ops:           []registry.Op{{Key: registry.MinVersionKey, Value: registry.Encode(record)}},
	}
	for range view.Range(registry.Prefix(registry.UnitsPrefix)) { // a new cluster has nothing to go back to
		note := fmt.Sprintf("this raises the cluster's minimum version to %v: machines can't be downgraded afterwards", Current)
		rise.Notes = []string{note}
		break
	}
	return rise, nil
}

// refuseBesideEarlier names the machines that are neither upgraded nor confirmed dead.
func refuseBesideEarlier(view registry.View) error {
	var names []string
	orGone := ""
	for id, rec := range registry.Under[registry.MachineID](view, registry.MachinesPrefix) {
		m, err := registry.Decode[registry.Machine](rec)
		if err != nil || OfMachine(m) >= Current { // status reports a damaged record
			continue
		}
		if _, isAlive := view.Get(registry.AliveKey(id)); !isAlive {
			if registry.Lookup[registry.Away](view, registry.AwayKey(id)).GetConfirmedBy() != "" {
				continue
			}
			orGone = "; for a machine that is off: clusterctl machine confirm-dead NAME"
		}
		names = append(names, fmt.Sprintf("%s (%v)", cmp.Or(m.Hostname, id.Short()), OfMachine(m)))
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return api.MixedReleases.Errorf("a new or changed unit file needs clusterd %v on all machines, and nothing was changed; "+
		"upgrade %s, then try again: clusterctl machine upgrade --all%s", Current, phrase.FirstOf(names, namesMax), orGone)
}

// committer is the Commit of a store or of a handler.
type committer func(context.Context, []registry.Precondition, []registry.Op) (registry.Revision, error)

// Commit writes a transaction together with the rise, and clears r, so that a request's further
// transactions can use it, too. If the transaction has no room left, the minimum version rises just before it.
func (r *Rise) Commit(
	ctx context.Context, commit committer, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if len(r.Ops) == 0 {
		return commit(ctx, preconditions, ops)
	}
	allGuards := slices.Concat(preconditions, r.Preconditions)
	allOps := slices.Concat(ops, r.Ops)
	if max(len(allGuards), len(allOps)) > registry.OpsMin {
		if _, err := commit(ctx, r.Preconditions, r.Ops); err != nil {
			return 0, err
		}
		allGuards = preconditions
		allOps = ops
	}
	at, err := commit(ctx, allGuards, allOps)
	if err == nil {
		*r = Rise{}
	}
	return at, err
}
