package volumestatus

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Replication describes the primaries and standbys of datasets, and collects the datasets' problems.
type Replication struct{ *status.Snapshot }

// ReplicationOf returns the [Replication] of a snapshot.
func ReplicationOf(p *status.Snapshot) Replication { return Replication{p} }

// withDatasets gives each replicated volume one entry, on its primary. Other machines' records of
// it are from before they stopped being that.
func (p Volumes) withDatasets(list []api.Volume, name string) []api.Volume {
	for volume, d := range status.Datasets(p.View) {
		if name != "" && volume != name {
			continue
		}
		primary := registry.MachineID(d.Primary)
		v := api.Volume{Name: volume, Machine: primary, Hostname: p.Machine(primary).Record.GetHostname(), MachineIs: p.Machine(primary).State, Units: d.UnitNames()}
		if i := slices.IndexFunc(list, func(had api.Volume) bool { return had.Name == volume && had.Machine == primary }); i >= 0 {
			v = list[i]
		}
		v.Replication = ReplicationOf(p.Snapshot).replication(d)
		v.Backup = BackupsOf(p.Snapshot).backupStatus(d, volume)
		list = append(slices.DeleteFunc(list, func(had api.Volume) bool { return had.Name == volume }), v)
	}
	return list
}

func (p Replication) replication(d status.Dataset) *api.Replication {
	r := &api.Replication{Dataset: d.Name, Volumes: d.Volumes, Wanted: int(d.Copies), Standbys: []api.Standby{},
		MovingTo: registry.MachineID(cmp.Or(d.MoveTo, d.Successor)), Declined: d.Declined,
		OnGrant: d.RunsOnGrant(), Confirms: len(d.ConfirmsFor) > 0,
		ConfirmsAlways: d.ConfirmsAlways, Pause: ConfirmationsOf(p.Snapshot).PauseOf(d).Why, Lapses: d.Lapses}
	if d.LapseUnixMs != 0 {
		r.LapseSince = time.UnixMilli(d.LapseUnixMs)
	}
	successors := p.successors(d)
	if d.InElection() || d.Removed {
		r.Waits = cmp.Or(d.Waits, "its copies are being compared")
	}
	primary := p.ReplicaReport(d, d.Primary)
	if primary.GetSetBack() != nil { // a person may have to choose between two branches
		r.Waits = cmp.Or(r.Waits, d.Waits)
	}
	complaints := primary.GetStandbyProblems()
	if p.IsLost(registry.MachineID(d.Primary)) { // it can't withdraw them, and its own failure may have caused them
		complaints = nil
	}
	for _, id := range d.Standbys {
		m := p.Machine(registry.MachineID(id))
		s := api.Standby{
			MachineName: api.MachineName{Machine: registry.MachineID(id), Hostname: m.Record.GetHostname()},
			InSync:      m.Reachable() && slices.Contains(successors, id) && !d.LacksConfirmed(id),
			Problem:     cmp.Or(p.ReplicaReport(d, id).GetProblem(), complaints[id]),
			Unready:     d.Unready[id],
		}
		if !m.Reachable() {
			s.Problem = "the machine is " + m.State
		}
		r.Standbys = append(r.Standbys, s)
	}
	return r
}

// Problems are the replicated volumes that need attention.
func (p Replication) Problems() (found []api.CopyProblem) {
	all := status.Datasets(p.View)
	findPair := sync.OnceValue(p.Pair)
	for _, volume := range slices.Sorted(maps.Keys(all)) {
		if d := all[volume]; volume == d.Volumes[0] {
			found = append(found, p.problemsOf(d)...)
			found = append(found, p.grantProblems(d)...)
			found = append(found, ConfirmationsOf(p.Snapshot).Problems(d)...)
			found = append(found, p.groupProblems(d)...)
			found = append(found, BackupsOf(p.Snapshot).restoreOrBackupProblems(d)...)
			found = append(found, p.spaceProblems(d)...)
			found = append(found, p.pairProblems(d, findPair)...)
			found = append(found, p.historyProblems(d)...)
		}
	}
	return slices.Concat(found, ExposuresOf(p.Snapshot).localDataProblems(all), ExposuresOf(p.Snapshot).Problems(),
		p.unknownCopies(), VolumesOf(p.Snapshot).sharedProblems())
}

// unknownCopies are copies on machines that their dataset's record doesn't name, or without a record.
func (p Replication) unknownCopies() (found []api.CopyProblem) {
	for rest, rec := range registry.Under[string](p.View, registry.CopiesPrefix) {
		m, name, isReport := registry.CutReplicaReport(rest)
		r, _ := registry.Decode[registry.DatasetReplica](rec)
		if !isReport || !r.HasData() {
			continue
		}
		if d := registry.Lookup[registry.Dataset](p.View, registry.DatasetKey(name)); !d.InElection() && !slices.Contains(d.Machines(), string(m)) {
			found = append(found, api.CopyProblem{Volume: name, Units: []unit.Name{}, Kind: "unknown copy " + string(m),
				What: "has a copy on " + p.Called(m) + " that the cluster store doesn't know, as after a restore",
				Next: "start or adopt its unit with Copies=; if that runs with other data, this copy is in /var/lib/nsrun/pool/" + name + " there"})
		}
	}
	return found
}

func (p Replication) problemsOf(d status.Dataset) (found []api.CopyProblem) {
	add := func(kind string, bad bool, what, next string) {
		found = append(found, api.CopyProblem{Volume: strings.Join(d.Volumes, ", "), Units: d.UnitNames(), Kind: kind, What: what, Next: next, Bad: bad})
	}
	r := p.replication(d)
	switch {
	case d.InElection() && BackupsOf(p.Snapshot).OnlyBackupIsLeft(d):
	case d.InElection():
		why, next, _ := strings.Cut(r.Waits, "; ")
		next = cmp.Or(next, "wait for its machines; see clusterctl volume list")
		add(api.ProblemNoPrimary, true, "has no primary: "+why, ConfirmationsOf(p.Snapshot).confirmedAtStake(d)+next)
	case ConfirmationsOf(p.Snapshot).hasTwoBranches(d):
		why, choice, _ := strings.Cut(d.Waits, "; ")
		add("branches", true, "needs a choice between two copies: "+why, choice)
		return found
	case d.Waits != "" && d.Removed:
		add("removal", false, "is not gone yet: "+d.Waits, p.finishRemoval(d))
	case d.Waits != "":
		add("standbys", false, "lacks a standby: "+d.Waits, ConfirmationsOf(p.Snapshot).findStandby(d))
	}
	found = append(found, p.memberProblems(d, r.Standbys)...)
	return found
}

// finishRemoval says what to do about the machine that a dataset's removal waits for.
func (p Replication) finishRemoval(d status.Dataset) string {
	for _, id := range d.Machines() {
		m := registry.MachineID(id)
		if isAwaited := slices.Contains(strings.Fields(d.Waits), p.Called(m)); isAwaited && !p.Machine(m).Reachable() {
			return "bring that machine back, or remove it: clusterctl machine remove " + p.Called(m)
		}
	}
	return "if this lasts, see journalctl -u clusterd-copies on that machine"
}

// grantProblems says that a dataset's primary runs on a grant.
func (p Replication) grantProblems(d status.Dataset) []api.CopyProblem {
	if !d.RunsOnGrant() {
		return nil
	}
	primary := p.Called(registry.MachineID(d.Primary))
	return []api.CopyProblem{{Volume: strings.Join(d.Volumes, ", "), Units: d.UnitNames(), Kind: "grant",
		What: "is still served by " + primary + ", which only its standbys hear; its units run, but can't be changed",
		Next: "restart clusterd on " + primary + ", or repair its network; or let a standby take over: clusterctl volume promote " + d.Volumes[0]}}
}
