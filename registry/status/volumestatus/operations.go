package volumestatus

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// Operation returns nil if there is none with this ID, or its record can't be read.
func Operation(view registry.View, id string) *registry.Operation {
	o := registry.Lookup[registry.Operation](view, registry.OperationKey(id))
	if len(o.GetParts()) == 0 || slices.ContainsFunc(o.Parts, func(part *registry.OperationPart) bool { return len(part.Volumes) == 0 }) {
		return nil
	}
	return o
}

// Operations are the operations on volumes, the oldest first.
func Operations(view registry.View) (all []*registry.Operation) {
	for id := range registry.Under[string](view, registry.OperationsPrefix) {
		if o := Operation(view, id); o != nil {
			all = append(all, o)
		}
	}
	slices.SortStableFunc(all, func(a, b *registry.Operation) int { return cmp.Compare(a.BegunUnixMs, b.BegunUnixMs) })
	return all
}

// SpareCopies has the keys of the reports about copies that don't count as their volumes.
func SpareCopies(view registry.View) map[string]bool {
	spare := map[string]bool{}
	for _, o := range Operations(view) {
		for _, s := range o.Spares {
			spare[registry.VolumeKey(registry.MachineID(s.Machine), s.Volume)] = true
			spare[registry.VolumeKey(registry.MachineID(s.Machine), ".coming."+s.Volume)] = true
		}
	}
	return spare
}

// volumeReports are the machines' reports of their volumes, without the spare copies of moves.
func volumeReports(view registry.View) iter.Seq[registry.Record] {
	spare := SpareCopies(view)
	return func(yield func(registry.Record) bool) {
		for rec := range view.Range(registry.Prefix(registry.VolumesPrefix)) {
			if !spare[rec.Key] && !yield(rec) {
				return
			}
		}
	}
}

// OperationTitle says what an operation does, as a noun phrase.
func OperationTitle(p *status.Snapshot, o *registry.Operation) string {
	volumes := "volume " + strings.Join(o.Volumes(), ", ")
	switch {
	case o.To != "":
		return "move of " + volumes + " to " + p.Called(registry.MachineID(o.To))
	case o.Kind == registry.OperationKind_OPERATION_IMPORT:
		return "import of " + volumes
	case o.Set != "":
		return "rollback of application " + o.Set + " with " + volumes
	}
	return "restore of " + volumes
}

// BusyError refuses what would get in an operation's way.
func BusyError(p *status.Snapshot, o *registry.Operation) error {
	return api.Conflict("the %s is under way; wait for its end, or cancel it: clusterctl volume cancel %s", OperationTitle(p, o), o.Volumes()[0])
}

// DescribeOperation returns an operation in the API's types.
func DescribeOperation(p *status.Snapshot, o *registry.Operation) volumecalls.Operation {
	out := volumecalls.Operation{
		To: o.To, Keep: o.Keep,
		ID: o.Id, Title: OperationTitle(p, o), Who: o.Who, Begun: time.UnixMilli(o.BegunUnixMs),
		Phase:    strings.ToLower(strings.TrimPrefix(o.Phase.String(), "OPERATION_")),
		Revision: int64(p.View.Unchanged(registry.OperationKey(o.Id)).Modified),
		Waits:    o.Waits, Notes: o.Notes, Failure: o.Failure, Exit: int(o.Exit), Launched: o.Launched, Started: map[unit.Name]uint64{},
	}
	switch {
	case o.Ended() && o.Failure != "":
		out.Phase = volumecalls.PhaseFailed
	case o.Ended():
		out.Phase = volumecalls.PhaseDone
	}
	if o.Ended() && len(o.Spares) > 0 {
		out.Waits = cmp.Or(o.Waits, "the spare copy on "+p.Called(registry.MachineID(o.Spares[0].Machine))+" is yet to be deleted")
	}
	for _, name := range o.Stop {
		out.Stops = append(out.Stops, unit.Name(name))
	}
	for name, generation := range o.Started {
		out.Started[unit.Name(name)] = generation
	}
	for _, part := range o.Parts {
		for _, name := range part.Waiting {
			out.Waiting = append(out.Waiting, unit.Name(name))
		}
		out.Parts = append(out.Parts, volumecalls.Part{Volumes: part.Volumes, Machine: p.Called(registry.MachineID(part.Machine)), Done: part.Done,
			Source: part.Source, Backups: BackupsOfPart(part), Kept: part.Kept, Bytes: part.Bytes, Of: part.SizeBytes})
	}
	_ = json.Unmarshal(o.Released, &out.Released) // it stays nil without a release
	return out
}

// operationProblems are the operations under way, the restores that have failed, and the spare copies
// that a live machine fails to delete.
func operationProblems(p *status.Snapshot) (found []api.CopyProblem) {
	all := Operations(p.View)
	for i, o := range all {
		failed := isFailedRestore(p, o, all[i+1:])
		stuck := len(o.Spares) > 0 && o.Waits != "" && p.Machine(registry.MachineID(o.Spares[0].Machine)).Reachable()
		if o.Ended() && !stuck && !failed {
			continue
		}
		now := DescribeOperation(p, o)
		problem := api.CopyProblem{Volume: strings.Join(o.Volumes(), ", "), Units: []unit.Name{},
			Kind: volumecalls.OperationProblemKind,
			What: fmt.Sprintf("is busy: the %s by %s is in the phase %s", now.Title, o.Who, now.Phase), Next: "clusterctl volume operations"}
		for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(o.Stop, o.Users)))) {
			problem.Units = append(problem.Units, unit.Name(name))
		}
		if o.Ended() {
			problem.What = "has a spare copy that can't be deleted"
		}
		if now.Waits != "" {
			problem.What += ": " + now.Waits
		}
		if now.Waits != "" && o.Phase >= registry.OperationPhase_OPERATION_UNDO { // no timeout ends that
			problem.Kind = "stuck " + o.Id
		}
		if failed {
			problem.Kind, problem.What = "failed restore", "was not restored at "+backupTime(o.EndedUnixMs)+": "+o.Failure
		}
		found = append(found, problem)
	}
	return found
}

// failedRestoreFor is how long a failed restore is a problem, unless another follows.
const failedRestoreFor = 24 * time.Hour

// isFailedRestore says that volumes still lack the backups that were to replace their data.
func isFailedRestore(p *status.Snapshot, o *registry.Operation, later []*registry.Operation) bool {
	isRestore := o.Kind == registry.OperationKind_OPERATION_RESTORE_BACKUP && o.Replace
	hasFailed := o.Ended() && o.Failure != "" && !o.Canceled()
	if !isRestore || !hasFailed || p.Now.Sub(time.UnixMilli(o.EndedUnixMs)) > failedRestoreFor {
		return false
	}
	exists := func(name string) bool {
		u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(unit.Name(name)))
		return u != nil && u.Target != registry.Target_GONE
	}
	if users := slices.Concat(o.Stop, o.Users); len(users) > 0 && !slices.ContainsFunc(users, exists) {
		return false // the application is gone
	}
	isOwn := func(volume string) bool { return slices.Contains(o.Volumes(), volume) }
	replacesData := func(next *registry.Operation) bool {
		return next.To == "" && slices.ContainsFunc(next.Volumes(), isOwn)
	}
	return !slices.ContainsFunc(later, replacesData)
}
