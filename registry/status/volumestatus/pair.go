package volumestatus

import (
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
)

// Pair returns the cluster's [forecast.Pair]; nil if it has none.
func (p Replication) Pair() *forecast.Pair {
	voters := map[registry.MachineID]bool{}
	for id, rec := range registry.Under[registry.MachineID](p.View, registry.MembersPrefix) {
		if member, _ := registry.Decode[registry.Member](rec); member.GetPromoted() {
			voters[id] = member.EtcdId != 0 // with an external etcd, any one control machine is enough
		}
	}
	if len(voters) > 2 {
		return nil
	}
	var needed, others []forecast.Machine
	for id := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		record := p.Machine(id).Record
		settings := registry.Lookup[registry.Settings](p.View, registry.SettingsKey(id))
		if record.GetFacts()[registry.FactPool] != registry.PoolBtrfs {
			continue
		}
		isEmbedded, isControl := voters[id]
		m := forecast.Machine{
			Name:     p.Called(id),
			Metadata: registry.WithControl(registry.Selectable(record, settings), isControl),
			IsClosed: settings.GetCordon() || settings.GetDrain(),
		}
		if isEmbedded || isControl && len(voters) == 1 {
			needed = append(needed, m)
		} else {
			others = append(others, m)
		}
	}
	both := append(needed, others...)
	if len(both) != 2 || len(needed) == 0 {
		return nil
	}
	return &forecast.Pair{Control: both[0], Other: both[1], BothVote: len(needed) == 2}
}

// pairProblems says that a dataset's units would stop with the machine of their standby.
func (p Replication) pairProblems(d status.Dataset, findPair func() *forecast.Pair) []api.CopyProblem {
	isSettled := !d.InElection() && !d.Removed && d.Successor == ""
	if !isSettled || len(d.Standbys) != 1 || len(d.Users) == 0 {
		return nil
	}
	pair := findPair()
	standby := p.Called(registry.MachineID(d.Standbys[0]))
	if pair == nil || pair.BothVote || pair.Control.Name != standby {
		return nil
	}
	if !forecast.NeedsRegistry(int(d.Copies), p.fencingOf(d)) {
		return nil
	}
	next := "add a third machine, or move it: "
	switch {
	case pair.Control.IsClosed:
		next = "add a third machine, or once " + standby + " takes units again: "
	case d.ReturnTo != "":
		next = "wait until it has moved back, or move it now: "
	}
	return []api.CopyProblem{{
		Volume: strings.Join(d.Volumes, ", "), Units: d.UnitNames(), Kind: "pair",
		What: "stops when either machine is down, since its standby " + standby + " is the only control machine",
		Next: next + "clusterctl volume move " + d.Volumes[0] + " " + standby,
	}}
}

// fencingOf returns the strictest Fencing= of a dataset's users.
func (p Replication) fencingOf(d status.Dataset) (fencing unit.Fencing) {
	for _, user := range d.Users {
		name := unit.Name(user)
		file := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetFile()
		if data := p.Files.About(p.View, unit.Hash(file), name).Data; data != nil {
			fencing = max(fencing, data.Options.Fencing)
		}
	}
	return fencing
}
