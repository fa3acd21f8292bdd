package volumestatus

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/datacheck"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// Data finds the volumes and directories that are lost, missing or split between machines, and plans
// the records that acknowledge that.
type Data struct{ *status.Snapshot }

// DataOf returns the [Data] of a snapshot.
func DataOf(p *status.Snapshot) Data { return Data{p} }

// LossesMax is how many volumes and directories are remembered of one removed machine, the
// largest first. They have to fit one record.
const LossesMax = 1000

// AnswerDataProblems answers api.DataProblemsCall.
func AnswerDataProblems(p *status.Snapshot, r *http.Request) (*api.DataProblems, error) {
	return DataProblems(p, unit.Name(r.URL.Query().Get("unit"))), nil
}

// DataProblems returns the problems with the data of one unit, or of all units if of is empty.
func DataProblems(p *status.Snapshot, of unit.Name) *api.DataProblems {
	list := api.DataProblems{Problems: []api.DataProblem{}}
	isOfOthers := func(c api.CopyProblem) bool { return of != "" && !slices.Contains(c.Units, of) }
	list.Copies = slices.DeleteFunc(append(operationProblems(p), ReplicationOf(p).Problems()...), isOfOthers)
	list.Backups = BackupsOf(p).backupStatuses(of)
	if of == "" {
		list.Problems = append(list.Problems, DataOf(p).Problems()...)
		list.Coverage = BackupsOf(p).Coverage()
		return &list
	}
	needs := p.UnitRecords.DataNeeds(of)
	isNeeded := func(name string) bool { return needs[name] != datacheck.Former || implicit.IsOf(name, string(of)) }
	for _, problem := range DataOf(p).dataProblems(isNeeded) {
		if slices.Contains(problem.Units, of) {
			list.Problems = append(list.Problems, problem)
		}
	}
	return &list
}

func anyName(string) bool { return true }

// Problems are the volumes and directories that need attention.
func (p Data) Problems() []api.DataProblem { return p.dataProblems(anyName) }

func (p Data) dataProblems(wanted func(name string) bool) []api.DataProblem {
	var losses []datacheck.Loss
	waiting := sync.OnceValue(p.dataAwaited)
	for m := range registry.Under[registry.MachineID](p.View, registry.LossesPrefix) {
		for _, v := range p.loss(m).Volumes {
			if !wanted(v.Name) {
				continue
			}
			l := datacheck.Loss{Machine: m, Volume: v}
			for _, name := range v.Units {
				l.Users = append(l.Users, p.dataUser(v.Name, unit.Name(name)))
			}
			l.Users = append(l.Users, heirs(l.Users, waiting()[v.Name])...)
			losses = append(losses, l)
		}
	}
	return datacheck.Problems(p.copies(wanted), losses)
}

// dataAwaited returns the units that are not where they should be, by the volumes and directories
// that they name.
func (p Data) dataAwaited() map[string][]datacheck.User {
	users := map[string][]datacheck.User{}
	for name := range registry.Under[unit.Name](p.View, registry.PendingPrefix) {
		for volume, need := range p.UnitRecords.DataNeeds(name) {
			users[volume] = append(users[volume], datacheck.User{Name: name, Needs: need})
		}
	}
	return users
}

// heirs returns those of some waiting units that would get a copy which they have never used: they
// share it, or its users are gone.
func heirs(users, waiting []datacheck.User) []datacheck.User {
	isOwned := slices.ContainsFunc(users, func(u datacheck.User) bool { return u.Needs != datacheck.Former })
	return slices.DeleteFunc(slices.Clone(waiting), func(u datacheck.User) bool {
		return slices.Contains(users, u) || unit.MakesVolume(u.Name) || isOwned && u.Needs != datacheck.Sharing
	})
}

// LossesOf returns the entries that record a volume as lost with a removed machine, for
// [Data.PlanAcknowledgement].
func (p Data) LossesOf(volume string) (found []api.DataProblem) {
	for m := range registry.Under[registry.MachineID](p.View, registry.LossesPrefix) {
		if slices.ContainsFunc(p.loss(m).Volumes, func(v *registry.LostVolume) bool { return v.Name == volume }) {
			found = append(found, api.DataProblem{Kind: api.DataLost, Volume: volume, From: &api.MachineName{Machine: m}})
		}
	}
	return found
}

// loss is what was given up with a machine. It is empty if the record is missing or unreadable.
func (p Data) loss(m registry.MachineID) *registry.Loss {
	return cmp.Or(registry.Lookup[registry.Loss](p.View, registry.LossKey(m)), &registry.Loss{})
}

// copies are the volumes and directories of all machines.
func (p Data) copies(wanted func(name string) bool) []datacheck.Location {
	var all []datacheck.Location
	var on registry.MachineID
	var named map[string][]unit.Name
	var acknowledged map[string]int64
	datasets := status.Datasets(p.View)
	for rec := range volumeReports(p.View) {
		id, name, _ := strings.Cut(strings.TrimPrefix(rec.Key, registry.VolumesPrefix), "/")
		if d, replicated := datasets[name]; !wanted(name) || replicated && d.Primary != id {
			continue
		}
		v, err := registry.Decode[registry.Volume](rec)
		info := p.Machine(registry.MachineID(id))
		if err != nil || !info.Known {
			continue
		}
		if registry.MachineID(id) != on { // the keys come machine by machine
			on = registry.MachineID(id)
			named = p.dataNamedOn(on)
			acknowledged = p.Settings(on).GetAcknowledged()
		}
		c := datacheck.Location{Name: name, Machine: api.MachineName{Machine: on, Hostname: info.Record.GetHostname()},
			Bytes: v.SizeBytes, Used: v.UsedUnixMs, OnNetwork: v.OnNetwork, Missing: v.Missing && !v.GivenUp}
		if of, ok := acknowledged[name]; ok {
			c.Acknowledged = of == v.BeganEmptyUnixMs
		}
		users := slices.Clone(named[name])
		for _, user := range v.Units {
			if !slices.Contains(named[name], unit.Name(user)) {
				users = append(users, unit.Name(user))
			}
		}
		for _, user := range users {
			if !unit.MakesVolume(user) { // the units that require it say what they need
				c.Users = append(c.Users, p.dataUser(name, user))
			}
		}
		all = append(all, c)
	}
	return all
}

// dataNamedOn returns the units that are assigned to a machine, by the volumes and directories
// that they name.
func (p Data) dataNamedOn(m registry.MachineID) map[string][]unit.Name {
	named := map[string][]unit.Name{}
	for name, rec := range registry.Under[unit.Name](p.View, registry.AssignmentsOf(m)) {
		if a, err := registry.Decode[registry.Assignment](rec); err == nil && a.Target != registry.Target_GONE {
			for volume := range p.UnitRecords.DataNeeds(name) {
				named[volume] = append(named[volume], name)
			}
		}
	}
	return named
}

// LostWith returns the data that units would miss if a machine were removed.
func (p Data) LostWith(m registry.MachineID) []api.DataProblem {
	var all []api.DataProblem
	datasets := status.Datasets(p.View)
	for _, c := range datacheck.Lost(p.copies(anyName), m) {
		if ReplicationOf(p.Snapshot).hasStandby(datasets[c.Name]) {
			continue
		}
		lost := api.DataProblem{Kind: api.DataLost, Volume: c.Name, Bytes: c.Bytes, From: &c.Machine}
		if d := datasets[c.Name]; d.GetBackup() != nil && d.LastBackup() != 0 {
			lost.Restore = BackupsOf(p.Snapshot).RestoreCommand(d)
		}
		for _, u := range c.Users {
			lost.Units = append(lost.Units, u.Name)
		}
		all = append(all, lost)
	}
	return all
}

// PlanLoss returns what records the data that is given up with a machine, for the transaction
// that removes it; nothing if no unit would miss any.
func (p Data) PlanLoss(m registry.MachineID) ([]registry.Precondition, []registry.Op) {
	// The units of a volume with backups wait, and its dataset says why.
	lost := slices.DeleteFunc(p.LostWith(m), func(l api.DataProblem) bool { return l.Restore != "" })
	if len(lost) == 0 {
		return nil, nil
	}
	next := &registry.Loss{}
	for _, l := range lost {
		was := registry.Lookup[registry.Volume](p.View, registry.VolumeKey(m, l.Volume))
		v := &registry.LostVolume{Name: l.Volume, SizeBytes: l.Bytes, Hostname: l.From.Hostname,
			RemovedUnixMs: p.Now.UnixMilli(), UsedUnixMs: was.GetUsedUnixMs()}
		for _, name := range l.Units[:min(len(l.Units), registry.VolumeUsersMax)] {
			v.Units = append(v.Units, string(name))
		}
		next.Volumes = append(next.Volumes, v)
	}
	for _, earlier := range p.loss(m).Volumes { // the machine was removed before, and joined again
		if !slices.ContainsFunc(lost, func(l api.DataProblem) bool { return l.Volume == earlier.Name }) {
			next.Volumes = append(next.Volumes, earlier)
		}
	}
	next.Volumes = next.Volumes[:min(len(next.Volumes), LossesMax)]
	return []registry.Precondition{p.View.Unchanged(registry.LossKey(m))},
		[]registry.Op{{Key: registry.LossKey(m), Value: registry.Encode(next)}}
}

// planGivingUp returns the transaction that tells a machine to forget data which it is missing; nothing if
// it misses none of that name.
func (p Data) planGivingUp(m registry.MachineID, name string) ([]registry.Precondition, []registry.Op) {
	key := registry.VolumeKey(m, name)
	v := registry.Lookup[registry.Volume](p.View, key)
	if !v.GetMissing() || v.GivenUp {
		return nil, nil
	}
	v.GivenUp = true
	return []registry.Precondition{p.View.Unchanged(key)}, []registry.Op{{Key: key, Value: registry.Encode(v)}}
}

// PlanAcknowledgement returns the transaction that acknowledges one problem.
func (p Data) PlanAcknowledgement(
	problem api.DataProblem,
) (preconditions []registry.Precondition, ops []registry.Op, err error) {
	if problem.Kind == api.DataLost {
		key := registry.LossKey(problem.From.Machine)
		next := p.loss(problem.From.Machine)
		next.Volumes = slices.DeleteFunc(next.Volumes, func(v *registry.LostVolume) bool { return v.Name == problem.Volume })
		op := registry.Op{Key: key, Value: registry.Encode(next)}
		if len(next.Volumes) == 0 {
			op = registry.Op{Delete: registry.Single(key)}
		}
		return []registry.Precondition{p.View.Unchanged(key)}, []registry.Op{op}, nil
	}
	if problem.Kind == api.DataMissing {
		preconditions, ops = p.planGivingUp(problem.From.Machine, problem.Volume)
		return preconditions, ops, nil
	}
	for _, on := range problem.On {
		key := registry.SettingsKey(on.Machine)
		next := &registry.Settings{}
		if rec, ok := p.View.Get(key); ok {
			if next, err = status.ReadSettings(on.Machine, rec); err != nil {
				return nil, nil, api.Conflict("acknowledge %s: %v", problem.Volume, err)
			}
		}
		acknowledged := map[string]int64{}
		for _, name := range append(slices.Collect(maps.Keys(next.Acknowledged)), problem.Volume) {
			v := registry.Lookup[registry.Volume](p.View, registry.VolumeKey(on.Machine, name))
			// Entries of volumes that are gone or were made again are dropped.
			if v != nil && (name == problem.Volume || next.Acknowledged[name] == v.BeganEmptyUnixMs) {
				acknowledged[name] = v.BeganEmptyUnixMs
			}
		}
		if !maps.Equal(acknowledged, next.Acknowledged) && len(ops) < registry.OpsMin {
			next.Acknowledged = acknowledged
			preconditions = append(preconditions, p.View.Unchanged(key))
			ops = append(ops, registry.Op{Key: key, Value: registry.Encode(next)})
		}
	}
	return preconditions, ops, nil
}

// dataUser says how much a unit needs a volume or directory, which may be its implicit volume.
func (p Data) dataUser(volume string, name unit.Name) datacheck.User {
	u := datacheck.User{Name: name, Needs: p.UnitRecords.DataNeeds(name)[volume]}
	if u.Needs != datacheck.Former || status.ImplicitUnit(p.View, volume) != name {
		return u
	}
	record := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
	if record == nil || record.Target == registry.Target_GONE {
		return u
	}
	u.Needs = datacheck.Own
	if about := p.UnitRecords.About(name); about.Global || about.Fresh {
		u.Needs = datacheck.Any
	}
	return u
}
