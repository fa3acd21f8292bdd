package floor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/feature"
)

// First is the lowest floor. Features of earlier releases raise none.
const First feature.Number = 5

// Of returns the cluster's floor; 0 if it has none.
func Of(view feature.View) feature.Number {
	rec, _ := view.Get(registry.FloorKey)
	return Parse(rec.Value)
}

// Parse returns the number in the floor's record; 0 if the record is empty or damaged. It ignores the
// record's version, because the readers that matter most are older than the writer.
func Parse(value []byte) feature.Number {
	var record registry.Floor
	if proto.Unmarshal(value, &record) != nil {
		return 0
	}
	return feature.Number(record.Release)
}

// Check returns why a program must not act as a control machine under a floor; nil if it may.
func Check(program, floor feature.Number) error {
	if program >= floor {
		return nil
	}
	return api.OlderClusterd.Errorf("clusterd %v is below the cluster's floor; upgrade this machine to %v or later", program, floor)
}

// IsConfirmed says whether the program that wrote a machine's record still runs. Otherwise the
// machine may have been downgraded since.
func IsConfirmed(view feature.View, id registry.MachineID) bool {
	_, isAlive := view.Get(registry.AliveKey(id))
	_, isAway := view.Get(registry.AwayKey(id))
	return isAlive && !isAway
}

// Rise is the part of a transaction that raises the floor. The zero value leaves the floor as it is.
type Rise struct {
	Guards []registry.Guard
	Ops    []registry.Op
	Notes  []string // tell the user of the consequence
}

// Raise admits a user's request for features, as [feature.Require] does, and returns the rise that
// they need. The view must be unfiltered.
//
// The guards fail if a control machine has stopped or registered again since the view, or if one has
// been added: see [Enroll].
func Raise(view registry.View, asked feature.Set, hosts ...registry.MachineID) (Rise, error) {
	if err := feature.Require(view, asked, hosts...); err != nil {
		return Rise{}, err
	}
	needed := max(Of(view), First-1).Lacks(asked.Of(feature.Control))
	if needed == 0 {
		return Rise{}, nil
	}
	guards := []registry.Guard{
		view.Unchanged(registry.FloorKey), view.Unchanged(registry.LeaderKey), view.Unchanged(registry.LearnerKey),
	}
	// The second of two machines would lose the only copy of the registry.
	keeper := registry.MachineID(registry.Lookup[registry.Learner](view, registry.LearnerKey).GetMachine())
	if m := registry.Lookup[registry.Machine](view, registry.MachineKey(keeper)); m != nil && !needed.On(m) {
		return Rise{}, api.OlderClusterd.Errorf("clusterd on %s (%v), which keeps a copy of the registry, is too old for %v; upgrade it with clusterctl machine upgrade",
			m.Hostname, feature.OfMachine(m), needed)
	}
	var absent []string
	for id, member := range registry.Under[registry.MachineID](view, registry.MembersPrefix) {
		if !IsConfirmed(view, id) {
			m := registry.Lookup[registry.Machine](view, registry.MachineKey(id))
			absent = append(absent, cmp.Or(m.GetHostname(), id.Short()))
		}
		for _, key := range []string{member.Key, registry.MachineKey(id), registry.AwayKey(id)} {
			guards = append(guards, view.Unchanged(key))
		}
	}
	if len(absent) > 0 {
		return Rise{}, api.Conflict("the first use of %v needs all control machines, and clusterd on %s doesn't answer; start it, or remove a machine that is permanently gone",
			needed, strings.Join(absent, ", "))
	}
	record := &registry.Floor{Release: uint32(needed.Since()), Features: needed.String()}
	note := fmt.Sprintf("using %v raises the cluster's floor: control machines can't be downgraded below %v afterwards",
		needed, needed.Since())
	return Rise{
		Guards: guards,
		Ops:    []registry.Op{{Key: registry.FloorKey, Value: registry.Encode(record)}},
		Notes:  []string{note},
	}, nil
}

// committer is the Commit of a store or of a handler.
type committer func(context.Context, []registry.Guard, []registry.Op) (registry.Revision, error)

// Commit writes a transaction together with the rise, and clears r, so that a request's further
// transactions can use it, too. If the transaction has no room left, the floor rises just before it.
func (r *Rise) Commit(
	ctx context.Context, commit committer, guards []registry.Guard, ops []registry.Op,
) (registry.Revision, error) {
	if len(r.Ops) == 0 {
		return commit(ctx, guards, ops)
	}
	allGuards := slices.Concat(guards, r.Guards)
	allOps := slices.Concat(ops, r.Ops)
	if max(len(allGuards), len(allOps)) > registry.OpsMin {
		if _, err := commit(ctx, r.Guards, r.Ops); err != nil {
			return 0, err
		}
		allGuards = guards
		allOps = ops
	}
	at, err := commit(ctx, allGuards, allOps)
	if err == nil {
		*r = Rise{}
	}
	return at, err
}

// Enroll returns what the leader adds to the transaction that writes a machine's record as a member.
// Of a new member and a rise that were planned at the same time, only one then commits. A rise can't
// guard the key of a machine that it doesn't know, so an older member's record is written again.
func Enroll(view registry.View, id registry.MachineID) ([]registry.Guard, []registry.Op) {
	if _, isMember := view.Get(registry.MemberKey(id)); isMember {
		return nil, nil
	}
	guards := []registry.Guard{view.Unchanged(registry.FloorKey)}
	for older := range view.Range(registry.Prefix(registry.MembersPrefix)) {
		guards = append(guards, registry.Guard{Key: older.Key, Created: older.Created})
		return guards, []registry.Op{{Key: older.Key, Value: older.Value}}
	}
	return guards, nil
}

// Gaps tells status of a machine below the floor that is a control machine, or is missed as one.
func Gaps(view registry.View, id registry.MachineID, m *registry.Machine) []api.ProtectionGap {
	floor := Of(view)
	if floor == 0 || feature.OfMachine(m) >= floor {
		return nil
	}
	if feature.RolesOf(view, id, m)&feature.Control == 0 && !isMissed(view, id, m) {
		return nil
	}
	features := registry.Lookup[registry.Floor](view, registry.FloorKey).GetFeatures()
	return []api.ProtectionGap{{
		Kind: "floor",
		What: fmt.Sprintf("can't be a control machine: its clusterd %v is below the cluster's floor, %v, which %s has raised",
			feature.OfMachine(m), floor, cmp.Or(features, "a feature")),
		Fix: "clusterctl machine upgrade " + cmp.Or(m.GetHostname(), string(id)),
	}}
}

// isMissed says whether the cluster lacks a control machine, and this machine is willing to be one.
func isMissed(view registry.View, id registry.MachineID, m *registry.Machine) bool {
	members := slices.Collect(view.Range(registry.Prefix(registry.MembersPrefix)))
	wanted := registry.Lookup[registry.Cluster](view, registry.ClusterKey).GetMembersWanted()
	settings := registry.Lookup[registry.Settings](view, registry.SettingsKey(id))
	isAllowed := settings.GetControl() != registry.Choice_DEMOTED || settings.GetKeepCopy()
	return len(members) < int(wanted) && m.GetEtcdPeer() != "" && isAllowed
}
