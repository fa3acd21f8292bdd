package status

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Dataset is the record of volumes that are replicated together.
type Dataset struct {
	*registry.Dataset
	Name     string
	Modified registry.Revision
}

// Datasets returns the datasets by the names of their volumes.
func (p *Snapshot) Datasets() map[string]Dataset {
	all := map[string]Dataset{}
	for name, rec := range registry.Under[string](p.View, registry.DatasetsPrefix) {
		if d, err := registry.Decode[registry.Dataset](rec); err == nil {
			for _, volume := range d.Volumes {
				all[volume] = Dataset{d, name, rec.Modified}
			}
		}
	}
	return all
}

// ReplicaReport is what a machine has said of its copy; nil: nothing.
func (p *Snapshot) ReplicaReport(d Dataset, machine string) *registry.DatasetReplica {
	return registry.Lookup[registry.DatasetReplica](p.View, registry.ReplicaReportsOf(registry.MachineID(machine))+d.Name)
}

// withDatasets gives each replicated volume one entry, on its primary. Other machines' records of
// it are from before they stopped being that.
func (p *Snapshot) withDatasets(list []api.Volume, name string) []api.Volume {
	for volume, d := range p.Datasets() {
		if name != "" && volume != name {
			continue
		}
		primary := registry.MachineID(d.Primary)
		v := api.Volume{Name: volume, Machine: primary, Hostname: p.Machine(primary).Record.GetHostname(), MachineIs: p.Machine(primary).State, Units: d.UnitNames()}
		if i := slices.IndexFunc(list, func(had api.Volume) bool { return had.Name == volume && had.Machine == primary }); i >= 0 {
			v = list[i]
		}
		v.Replication, v.Backup = p.replication(d), p.backupStatus(d, volume)
		list = append(slices.DeleteFunc(list, func(had api.Volume) bool { return had.Name == volume }), v)
	}
	return list
}

// UnitNames are the units that ask for copies, or did so last.
func (d Dataset) UnitNames() []unit.Name {
	names := []unit.Name{}
	for _, name := range d.Units {
		names = append(names, unit.Name(name))
	}
	return names
}

func (p *Snapshot) replication(d Dataset) *api.Replication {
	r := &api.Replication{Dataset: d.Name, Volumes: d.Volumes, Wanted: int(d.Copies), Standbys: []api.Standby{},
		MovingTo: registry.MachineID(cmp.Or(d.MoveTo, d.Successor)), Declined: d.Declined,
		OnGrant: d.RunsOnGrant(), Confirms: len(d.ConfirmsFor) > 0,
		ConfirmsAlways: d.ConfirmsAlways, Pause: p.PauseOf(d).Why, Lapses: d.Lapses}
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
			InSync:      m.Reachable() && slices.Contains(successors, id) && !d.lacksConfirmed(id),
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

// CopyProblems are the replicated volumes that need attention.
func (p *Snapshot) CopyProblems() (found []api.CopyProblem) {
	all := p.Datasets()
	findPair := sync.OnceValue(p.Pair)
	for _, volume := range slices.Sorted(maps.Keys(all)) {
		if d := all[volume]; volume == d.Volumes[0] {
			found = append(found, p.problemsOf(d)...)
			found = append(found, p.grantProblems(d)...)
			found = append(found, p.ConfirmProblems(d)...)
			found = append(found, p.groupProblems(d)...)
			found = append(found, p.restoreOrBackupProblems(d)...)
			found = append(found, p.spaceProblems(d)...)
			found = append(found, p.pairProblems(d, findPair)...)
			found = append(found, p.historyProblems(d)...)
		}
	}
	return slices.Concat(found, p.localDataProblems(all), p.ExposureProblems(), p.unknownCopies(), p.sharedProblems())
}

// unknownCopies are copies on machines that their dataset's record doesn't name, or without a record.
func (p *Snapshot) unknownCopies() (found []api.CopyProblem) {
	for rest, rec := range registry.Under[string](p.View, registry.CopiesPrefix) {
		m, name, isReport := registry.CutReplicaReport(rest)
		r, _ := registry.Decode[registry.DatasetReplica](rec)
		if !isReport || !r.HasData() {
			continue
		}
		if d := registry.Lookup[registry.Dataset](p.View, registry.DatasetKey(name)); !d.InElection() && !slices.Contains(d.Machines(), string(m)) {
			found = append(found, api.CopyProblem{Volume: name, Units: []unit.Name{}, Kind: "unknown copy " + string(m),
				What: "has a copy on " + p.Called(m) + " that the registry doesn't know, as after a restore",
				Next: "start or adopt its unit with Copies=; if that runs with other data, this copy is in /var/lib/nsrun/pool/" + name + " there"})
		}
	}
	return found
}

func (p *Snapshot) problemsOf(d Dataset) (found []api.CopyProblem) {
	add := func(kind string, bad bool, what, next string) {
		found = append(found, api.CopyProblem{Volume: strings.Join(d.Volumes, ", "), Units: d.UnitNames(), Kind: kind, What: what, Next: next, Bad: bad})
	}
	r := p.replication(d)
	switch {
	case d.InElection() && p.OnlyBackupIsLeft(d):
	case d.InElection():
		why, next, _ := strings.Cut(r.Waits, "; ")
		next = cmp.Or(next, "wait for its machines; see clusterctl volume list")
		add(api.ProblemNoPrimary, true, "has no holder: "+why, p.confirmedAtStake(d)+next)
	case p.hasTwoBranches(d):
		why, choice, _ := strings.Cut(d.Waits, "; ")
		add("branches", true, "needs a choice between two copies: "+why, choice)
		return found
	case d.Waits != "" && d.Removed:
		add("removal", false, "is not gone yet: "+d.Waits, p.finishRemoval(d))
	case d.Waits != "":
		add("standbys", false, "lacks a standby: "+d.Waits, p.findStandby(d))
	}
	found = append(found, p.memberProblems(d, r.Standbys)...)
	return found
}

// finishRemoval says what to do about the machine that a dataset's removal waits for.
func (p *Snapshot) finishRemoval(d Dataset) string {
	for _, id := range d.Machines() {
		m := registry.MachineID(id)
		if isAwaited := slices.Contains(strings.Fields(d.Waits), p.Called(m)); isAwaited && !p.Machine(m).Reachable() {
			return "bring that machine back, or remove it: clusterctl machine remove " + p.Called(m)
		}
	}
	return "if this lasts, see journalctl -u clusterd-copies on that machine"
}
