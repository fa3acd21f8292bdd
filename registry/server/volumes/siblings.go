package volumes

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// siblings returns the volumes that an operation leaves alone, although a unit has them beside a replaced
// one, and those units. Only the units for which counts is true are looked at, and no volume of another set.
func siblings(p *status.Snapshot, o *registry.Operation, counts func(unit.Name) bool) (names, units []string) {
	datasets := status.Datasets(p.View)
	isUnused := func(volume string) bool { return slices.Contains(datasets[volume].GetUnused(), volume) }
	var users []unit.Name
	for _, name := range o.Volumes() {
		for _, v := range volumestatus.VolumesOf(p).List(name) {
			users = append(users, v.Units...)
		}
	}
	users = slices.DeleteFunc(users, func(u unit.Name) bool { return !counts(u) })
	// While a unit is destroyed, all its volumes are unused. It may come back with them all.
	isUnitGone := slices.ContainsFunc(o.Volumes(), isUnused)
	for _, v := range volumestatus.VolumesOf(p).WithSets() {
		isOnItsMachine := func(part *registry.OperationPart) bool { return part.Machine == string(v.Machine) }
		here := slices.ContainsFunc(o.Parts, isOnItsMachine)
		isFormer := isUnused(v.Name) && !isUnitGone
		if !here || isFormer || slices.Contains(o.Volumes(), v.Name) {
			continue
		}
		for _, u := range v.Units {
			if slices.Contains(users, u) && v.WhyForeign(p.Apps.SetOf(u)) == "" {
				names = append(names, v.Name)
				units = append(units, string(u))
			}
		}
	}
	return slices.Compact(names), slices.Compact(slices.Sorted(slices.Values(units)))
}

// checkSiblings refuses to give a unit volumes of different times, unless the request names those that stay.
func checkSiblings(p *status.Snapshot, o *registry.Operation, in volumecalls.OperationRequest) error {
	switch {
	case o.To != "" || o.Set != "": // a move changes no content, and a rollback's plan names what stays
		return nil
	case in.Import != nil:
		return checkImportSiblings(p, o)
	case in.Backup != nil:
		return checkPartialRestore(p, o, in.Backup.LeaveOut, len(in.Backups) > 0)
	}
	var leaveOut []string
	for _, restore := range in.Restores {
		leaveOut = append(leaveOut, restore.LeaveOut...)
	}
	return checkPartialRestore(p, o, leaveOut, false)
}

// checkImportSiblings lets stopped units pass, since an import takes only one volume.
func checkImportSiblings(p *status.Snapshot, o *registry.Operation) error {
	left, _ := siblings(p, o, func(u unit.Name) bool { return slices.Contains(o.Stop, string(u)) })
	if len(left) == 0 {
		return nil
	}
	return api.Conflict("%s would start with the present data of %s; to replace volumes one by one: clusterctl stop %[1]s, this command for each, and clusterctl start %[1]s",
		strings.Join(o.Stop, " "), strings.Join(left, ", "))
}

// checkPartialRestore refuses a restore of a part of a unit's volumes, unless leaveOut names the rest.
// A plan takes all volumes that have backups, so with isPlanned only those count that have other data.
func checkPartialRestore(p *status.Snapshot, o *registry.Operation, leaveOut []string, isPlanned bool) error {
	for _, name := range leaveOut {
		if slices.Contains(o.Volumes(), name) {
			return api.BadRequest("--leave-out names %s, which this restore replaces; to restore only some volumes, list them: clusterctl volume restore NAME...", name)
		}
	}
	datasets := status.Datasets(p.View)
	left, units := siblings(p, o, func(unit.Name) bool { return true })
	left = slices.DeleteFunc(left, func(name string) bool {
		d := datasets[name]
		hasNoData := d.GetBackup() != nil && (!volumestatus.BackupsOf(p).HasOwnBackup(d, name) ||
			volumestatus.ReplicationOf(p).LacksCopies(d))
		return isPlanned && hasNoData
	})
	isUnnamed := func(name string) bool { return !slices.Contains(leaveOut, name) }
	if !slices.ContainsFunc(left, isUnnamed) {
		return nil
	}
	advice := "to keep that, add --leave-out " + strings.Join(left, ",")
	if together := restoreOfAll(datasets, o, left); together != "" {
		advice = "restore them together: " + together + "; or " + advice
	}
	return api.Conflict("%s would start with the present data of %s; %s", phrase.SomeOf(units), strings.Join(left, ", "), advice)
}

// restoreOfAll returns the command that also restores the volumes that an operation leaves; empty: none does.
func restoreOfAll(datasets map[string]status.Dataset, o *registry.Operation, left []string) string {
	command := "clusterctl volume restore " + strings.Join(append(o.Volumes(), left...), " ")
	own := datasets[o.Volumes()[0]].GetVolumes()
	isApart := func(name string) bool { return !slices.Contains(own, name) }
	hasNoBackups := func(name string) bool { return datasets[name].GetBackup() == nil }
	switch {
	case o.Kind == operation.Restore && !slices.ContainsFunc(left, isApart):
		return command + " --at " + o.Parts[0].Source + " --stop"
	case o.Kind == operation.RestoreBackup && o.Parts[0].Backups[0].Id == "" && !slices.ContainsFunc(left, hasNoBackups):
		return command + " --from-backup --replace --stop"
	}
	return ""
}
