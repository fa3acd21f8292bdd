package volumestatus

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// holds is what a dataset's primary has said of new volumes; nil: nothing, or it no longer counts.
func (p Backups) holds(d status.Dataset) *registry.Holds {
	if d.InElection() || d.Removed {
		return nil
	}
	return p.ReplicaReport(d, d.Primary).GetHolds()
}

// HeldVolumes are the new volumes whose units wait for a restore or another choice, sorted.
func (p Backups) HeldVolumes(d status.Dataset) []string {
	return slices.Sorted(maps.Keys(p.holds(d).GetHeld()))
}

// RestoreCommand brings a dataset back from its backups.
func (p Backups) RestoreCommand(d status.Dataset) string {
	for _, name := range d.AllUnits() {
		if set := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetSet(); set != "" && !p.hasOtherData(set, d) {
			return "clusterctl restore --set " + phrase.ShellWord(set)
		}
	}
	return "clusterctl restore " + d.UnitWords()
}

// hasOtherData says that a restore of a whole set would also take an intact dataset back in time.
func (p Backups) hasOtherData(set string, but status.Dataset) bool {
	isInSet := func(name unit.Name) bool {
		return registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetSet() == set
	}
	for _, d := range status.Datasets(p.View) {
		restorable := d.Name != but.Name && d.Backup != nil && d.LastBackup() != 0
		if !restorable || !slices.ContainsFunc(d.AllUnits(), isInSet) {
			continue
		}
		if p.whyLost(d) == "" && len(p.HeldVolumes(d)) == 0 {
			return true
		}
	}
	return false
}

// lastBackup is that of one volume, in Unix milliseconds. The primary's report may be ahead of the
// record.
func (p Backups) lastBackup(d status.Dataset, volume string) int64 {
	report := p.ReplicaReport(d, d.Primary)
	last := max(d.LastBackups[volume], d.LastUnnamedBackup, report.GetHolds().GetHeld()[volume])
	last = max(last, report.GetBackup().GetPartial()[volume])
	if named := report.GetBackup().GetVolumes(); len(named) == 0 || slices.Contains(named, volume) {
		last = max(last, report.GetBackup().GetLastUnixMs())
	}
	return last
}

// HasOwnBackup reports whether a backup is known that has files of the present volume.
func (p Backups) HasOwnBackup(d status.Dataset, volume string) bool {
	return p.lastBackup(d, volume) != 0 && !slices.Contains(p.HeldVolumes(d), volume)
}

// backupAge describes the oldest of the volumes' last backups; empty: none is known.
func (p Backups) backupAge(d status.Dataset, volumes []string) string {
	var oldest int64
	for _, volume := range volumes {
		if last := p.lastBackup(d, volume); last != 0 {
			oldest = min(cmp.Or(oldest, last), last)
		}
	}
	if oldest == 0 {
		return ""
	}
	return phrase.Age(p.Now.Sub(time.UnixMilli(oldest))) + " old (" + backupTime(oldest) + ")"
}

// backupStatus is nil for a volume that has no backups, and is to have none.
func (p Backups) backupStatus(d status.Dataset, volume string) *api.BackupStatus {
	if d.Removed || d.Backup == nil && d.LastBackup() == 0 {
		return nil
	}
	report, holds := p.ReplicaReport(d, d.Primary), p.holds(d)
	s := &api.BackupStatus{Volume: volume, Units: d.AllUnits(), Unchecked: holds.GetUnchecked()[volume], Warning: report.GetBackup().GetWarning()}
	_, s.Held = holds.GetHeld()[volume]
	if last := p.lastBackup(d, volume); last != 0 {
		s.Last = time.UnixMilli(last)
	}
	return s
}

// backupStatuses are those of a unit's volumes, or of all if the name is empty.
func (p Backups) backupStatuses(of unit.Name) (all []api.BackupStatus) {
	datasets := status.Datasets(p.View)
	for _, volume := range slices.Sorted(maps.Keys(datasets)) {
		if s := p.backupStatus(datasets[volume], volume); s != nil && (of == "" || slices.Contains(s.Units, of)) {
			all = append(all, *s)
		}
	}
	return all
}

// whyLost says why only a backup has a dataset's data; empty: a copy may still turn up by itself, as
// from a machine that reboots or has yet to report.
func (p Backups) whyLost(d status.Dataset) string {
	if d.Removed {
		return ""
	}
	var causes []string
	for _, id := range d.Members() {
		m, r, name := p.Machine(registry.MachineID(id)), p.ReplicaReport(d, id), p.Called(registry.MachineID(id))
		reportsNone := r.GetTerm().Compare(d.Term) == 0 && !r.HasData()
		switch {
		case !m.Known:
			causes = append(causes, "its machine was removed")
		case m.State == api.StateDead && !p.isRebooting(registry.MachineID(id)):
			causes = append(causes, name+" is dead")
		case r.GetBroken() != "":
			causes = append(causes, name+" has a broken pool")
		case d.InElection() && reportsNone:
			causes = append(causes, name+" lacks the data")
		default:
			return ""
		}
	}
	return strings.Join(slices.Compact(causes), ", and ")
}

// deadPrimary returns the name of a dataset's primary if that machine is dead; otherwise it is empty.
func (p Backups) deadPrimary(d status.Dataset) string {
	primary := registry.MachineID(d.Primary)
	if m := p.Machine(primary); !m.Known || m.State != api.StateDead {
		return ""
	}
	return p.Called(primary)
}

func (p Backups) isRebooting(m registry.MachineID) bool {
	r := p.RebootOf(m)
	return r != nil && r.Phase == api.RebootDown && r.Failed == ""
}

// lostProblem offers the backups of a dataset whose copies are lost; false if that is not its state.
func (p Backups) lostProblem(d status.Dataset) (api.CopyProblem, bool) {
	if d.Backup == nil && d.LastBackup() == 0 {
		return api.CopyProblem{}, false
	}
	why := p.whyLost(d)
	found := api.CopyProblem{Volume: strings.Join(d.Volumes, ", "), Units: d.AllUnits(), Kind: "unlisted backups",
		What: "has no reachable copy: " + why, Next: "clusterctl volume backups " + d.Volumes[0]}
	switch age := p.backupAge(d, d.Volumes); {
	case age == "":
		found.What += "; the cluster has recorded no backup, but if the repository has one: " + p.RestoreCommand(d)
	case d.Backup == nil:
		found.What += "; its last backup is " + age + ", and a restore needs a loaded unit with Backup="
	default:
		found.What += "; its last backup is " + age
		found.Kind, found.Next, found.Bad = api.ProblemRestore, p.RestoreCommand(d), true
		found.Restores = true
		found.DeadHolder = p.deadPrimary(d)
	}
	if warning := p.ReplicaReport(d, d.Primary).GetBackup().GetWarning(); warning != "" {
		found.What += "; " + warning
	}
	return found, why != ""
}

// OnlyBackupIsLeft says that a dataset is lost, and can be restored. A former standby's copy is another choice.
func (p Backups) OnlyBackupIsLeft(d status.Dataset) bool {
	if found, lost := p.lostProblem(d); !lost || found.Kind != api.ProblemRestore {
		return false
	}
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if p.Machine(m).Reachable() && p.ReplicaReport(d, string(m)).HasData() {
			return false
		}
	}
	return true
}

// heldProblem asks for the choice that a dataset's new volumes wait for; false if no unit has one.
func (p Backups) heldProblem(d status.Dataset) (api.CopyProblem, bool) {
	held := slices.DeleteFunc(p.HeldVolumes(d), func(volume string) bool { return slices.Contains(d.Unused, volume) })
	if len(held) == 0 {
		return api.CopyProblem{}, false
	}
	found := api.CopyProblem{Volume: strings.Join(held, ", "), Units: d.AllUnits(), Kind: api.ProblemHeld, Next: p.RestoreCommand(d), Bad: true}
	found.What = "is new, but has a backup that is " + p.backupAge(d, held) + ", so its units wait"
	switch cause := p.holds(d).Unchecked[held[0]]; {
	case cause != "":
		found.What = fmt.Sprintf("is new, and may have backups, so its units wait: %s; make the repository reachable, or correct the secret %s", cause, d.Backup.For(held[0]).GetSecret())
		found.Next = "clusterctl volume backups " + held[0]
	case d.Backup == nil:
		found.Next = "give its unit Backup= again; then: " + found.Next
	case p.ReplicaReport(d, d.Primary).GetBackup().GetLastUnixMs() != 0 && len(held) < len(d.Volumes): // the other volumes must not go back in time
		isHeld := func(volume string) bool { return slices.Contains(held, volume) }
		others := slices.DeleteFunc(slices.Clone(d.Volumes), isHeld)
		found.Next = fmt.Sprintf("clusterctl stop %s; clusterctl volume restore %s --from-backup --replace --leave-out %s; clusterctl start %[1]s",
			d.UnitWords(), strings.Join(held, " "), strings.Join(others, ","))
	default:
		found.Restores = true
	}
	found.What += "; to start without that data instead: clusterctl volume promote " + held[0]
	return found, true
}

// restoreOrBackupProblems names only the first cause: a lost or held volume also misses its backups.
func (p Backups) restoreOrBackupProblems(d status.Dataset) []api.CopyProblem {
	found, is := p.lostProblem(d)
	if !is {
		found, is = p.heldProblem(d)
	}
	switch {
	case is && p.hasOperation(d):
		return nil
	case is:
		return []api.CopyProblem{found}
	case d.InElection(): // nobody is to make one now
		return nil
	}
	return p.backupProblems(d)
}

// hasOperation says that an operation is under way on a dataset. It is listed itself.
func (p Backups) hasOperation(d status.Dataset) bool {
	isOwn := func(volume string) bool { return slices.Contains(d.Volumes, volume) }
	return slices.ContainsFunc(Operations(p.View), func(o *registry.Operation) bool { return !o.Ended() && slices.ContainsFunc(o.Volumes(), isOwn) })
}
