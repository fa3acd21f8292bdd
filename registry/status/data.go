package status

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/datacheck"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// LossesMax is how many volumes and directories are remembered of one removed machine, the
// largest first. They have to fit one record.
const LossesMax = 1000

// AnswerDataProblems answers api.DataProblemsCall.
func AnswerDataProblems(p *Snapshot, r *http.Request) (*api.DataProblems, error) {
	list := api.DataProblems{Problems: []api.DataProblem{}}
	of := unit.Name(r.URL.Query().Get("unit"))
	list.Copies = slices.DeleteFunc(append(p.operationProblems(), p.CopyProblems()...), func(c api.CopyProblem) bool { return of != "" && !slices.Contains(c.Units, of) })
	list.Backups = p.backupStatuses(of)
	if of == "" {
		list.Problems = append(list.Problems, p.DataProblems()...)
		list.Coverage = p.BackupCoverage()
		return &list, nil
	}
	needs := p.needs(of)
	isNeeded := func(name string) bool { return needs[name] != datacheck.Former || implicit.IsOf(name, string(of)) }
	for _, problem := range p.dataProblems(isNeeded) {
		if slices.Contains(problem.Units, of) {
			list.Problems = append(list.Problems, problem)
		}
	}
	return &list, nil
}

func anyName(string) bool { return true }

// DataProblems are the volumes and directories that need attention.
func (p *Snapshot) DataProblems() []api.DataProblem { return p.dataProblems(anyName) }

func (p *Snapshot) dataProblems(wanted func(name string) bool) []api.DataProblem {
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
func (p *Snapshot) dataAwaited() map[string][]datacheck.User {
	users := map[string][]datacheck.User{}
	for name := range registry.Under[unit.Name](p.View, registry.PendingPrefix) {
		for volume, need := range p.needs(name) {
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
// [Snapshot.PlanAcknowledgement].
func (p *Snapshot) LossesOf(volume string) (found []api.DataProblem) {
	for m := range registry.Under[registry.MachineID](p.View, registry.LossesPrefix) {
		if slices.ContainsFunc(p.loss(m).Volumes, func(v *registry.LostVolume) bool { return v.Name == volume }) {
			found = append(found, api.DataProblem{Kind: api.DataLost, Volume: volume, From: &api.MachineName{Machine: m}})
		}
	}
	return found
}

// loss is what was given up with a machine. It is empty if the record is missing or unreadable.
func (p *Snapshot) loss(m registry.MachineID) *registry.Loss {
	return cmp.Or(registry.Lookup[registry.Loss](p.View, registry.LossKey(m)), &registry.Loss{})
}

// copies are the volumes and directories of all machines.
func (p *Snapshot) copies(wanted func(name string) bool) []datacheck.Location {
	var all []datacheck.Location
	var on registry.MachineID
	var named map[string][]unit.Name
	var acknowledged map[string]int64
	datasets := p.Datasets()
	for rec := range p.volumeReports() {
		id, name, _ := strings.Cut(strings.TrimPrefix(rec.Key, registry.VolumesPrefix), "/")
		if d, replicated := datasets[name]; !wanted(name) || replicated && d.Primary != id {
			continue
		}
		v, err := registry.Decode[registry.Volume](rec)
		info := p.Machine(registry.MachineID(id))
		if err != nil || !info.known {
			continue
		}
		if registry.MachineID(id) != on { // the keys come machine by machine
			on = registry.MachineID(id)
			named, acknowledged = p.dataNamedOn(on), p.settings(on).GetAcknowledged()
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

// settings are those of a machine; nil if it has none, or they are unreadable.
func (p *Snapshot) settings(m registry.MachineID) *registry.Settings {
	return registry.Lookup[registry.Settings](p.View, registry.SettingsKey(m))
}

// dataNamedOn returns the units that are assigned to a machine, by the volumes and directories
// that they name.
func (p *Snapshot) dataNamedOn(m registry.MachineID) map[string][]unit.Name {
	named := map[string][]unit.Name{}
	for name, rec := range registry.Under[unit.Name](p.View, registry.AssignmentsOf(m)) {
		if a, err := registry.Decode[registry.Assignment](rec); err == nil && a.Target != registry.Target_GONE {
			for volume := range p.needs(name) {
				named[volume] = append(named[volume], name)
			}
		}
	}
	return named
}

// needs returns the volumes and directories of a unit's present file, with those of the .volume
// files that it uses.
func (p *Snapshot) needs(name unit.Name) map[string]datacheck.Need {
	about := p.aboutNow(name)
	if len(about.makers) == 0 {
		return about.data
	}
	all := map[string]datacheck.Need{}
	for _, maker := range about.makers {
		for volume, need := range p.aboutNow(maker).data {
			if about.Global || about.fresh {
				need = datacheck.Any
			}
			all[volume] = need
		}
	}
	maps.Copy(all, about.data)
	return all
}

// aboutNow is what a unit's present file says; nothing if the unit is destroyed.
func (p *Snapshot) aboutNow(name unit.Name) About {
	u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
	if u == nil || u.Target == registry.Target_GONE {
		return About{}
	}
	return p.Files.About(p.View, unit.Hash(u.File), name)
}

// dataIn returns the volumes and directories that a file names, for About.
func dataIn(name unit.Name, f *unit.File, o *unit.Options) map[string]datacheck.Need {
	var data map[string]datacheck.Need
	possible := unit.StorageOf(f, name).PossibleVolumes()
	for _, written := range slices.Concat(f.Volumes(name), possible, f.Directories(name)) {
		need := datacheck.Own
		if o.Global || o.Fresh {
			need = datacheck.Any
		} else if o.SharesVolume(name, written) {
			need = datacheck.Sharing
		}
		if data == nil {
			data = map[string]datacheck.Need{}
		}
		full, _ := name.Expand(written) // it was tried before
		data[full] = need
	}
	for _, path := range o.DataPaths(name) {
		if data == nil {
			data = map[string]datacheck.Need{}
		}
		data[path] = datacheck.Own
	}
	return data
}

// LostWith returns the data that units would miss if a machine were removed.
func (p *Snapshot) LostWith(m registry.MachineID) []api.DataProblem {
	var all []api.DataProblem
	datasets := p.Datasets()
	for _, c := range datacheck.Lost(p.copies(anyName), m) {
		if p.hasStandby(datasets[c.Name]) {
			continue
		}
		lost := api.DataProblem{Kind: api.DataLost, Volume: c.Name, Bytes: c.Bytes, From: &c.Machine}
		if d := datasets[c.Name]; d.GetBackup() != nil && d.LastBackup() != 0 {
			lost.Restore = p.RestoreCommand(d)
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
func (p *Snapshot) PlanLoss(m registry.MachineID) ([]registry.Precondition, []registry.Op) {
	// The units of a volume with backups wait, and its dataset says why.
	lost := slices.DeleteFunc(p.LostWith(m), func(l api.DataProblem) bool { return l.Restore != "" })
	if len(lost) == 0 {
		return nil, nil
	}
	next := &registry.Loss{}
	for _, l := range lost {
		was := registry.Lookup[registry.Volume](p.View, registry.VolumeKey(m, l.Volume))
		v := &registry.LostVolume{Name: l.Volume, SizeBytes: l.Bytes, Hostname: l.From.Hostname, RemovedUnixMs: p.Now.UnixMilli(), UsedUnixMs: was.GetUsedUnixMs()}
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
	return []registry.Precondition{p.View.Unchanged(registry.LossKey(m))}, []registry.Op{{Key: registry.LossKey(m), Value: registry.Encode(next)}}
}

// planGivingUp returns the transaction that tells a machine to forget data which it is missing; nothing if
// it misses none of that name.
func (p *Snapshot) planGivingUp(m registry.MachineID, name string) ([]registry.Precondition, []registry.Op) {
	key := registry.VolumeKey(m, name)
	v := registry.Lookup[registry.Volume](p.View, key)
	if !v.GetMissing() || v.GivenUp {
		return nil, nil
	}
	v.GivenUp = true
	return []registry.Precondition{p.View.Unchanged(key)}, []registry.Op{{Key: key, Value: registry.Encode(v)}}
}

// PlanAcknowledgement returns the transaction that acknowledges one problem.
func (p *Snapshot) PlanAcknowledgement(problem api.DataProblem) (preconditions []registry.Precondition, ops []registry.Op, err error) {
	if problem.Kind == api.DataLost {
		key, next := registry.LossKey(problem.From.Machine), p.loss(problem.From.Machine)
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
		key, next := registry.SettingsKey(on.Machine), &registry.Settings{}
		if rec, ok := p.View.Get(key); ok {
			if next, err = ReadSettings(on.Machine, rec); err != nil {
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
