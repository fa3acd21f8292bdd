package releaser

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/unit"
)

// HasBegun is false for the releases in a set's queue. Those that no longer wait have no content.
func HasBegun(r *registry.Release) bool {
	return r.QueuedUnixMs == 0 || r.Turn == nil && len(r.Parts) > 0
}

// Describe returns a release in the API's types. seen may be nil.
func Describe(set string, r *registry.Release, seen *visibility.Scope) api.Release {
	out := api.Release{
		ID: r.Id, Number: r.Number, State: apps.StateWord(r), Who: r.Who, Why: r.Why,
		Submitted: timeOf(r.SubmittedUnixMs), Ended: timeOf(r.EndedUnixMs),
		Digest: r.Digest, Images: r.Images, BackTo: r.BackTo, Added: int(r.Added), Changed: int(r.Changed),
		Removed: int(r.Removed),
		JobsRun: r.JobsRun, DeadMachines: r.DeadMachines, ComposeFile: r.ComposeFile, NotBegun: !HasBegun(r),
		Origin: describeOrigin(r.Origin),
	}
	out.Failure = describeFailure(r.Failure, seen)
	out.Unknown = describeFailure(r.Unknown, seen)
	out.Repaired = r.Repaired && r.Failure != nil
	if seen != nil {
		out.JobsRun = slices.Clone(r.JobsRun)
		for i, job := range out.JobsRun {
			out.JobsRun[i] = seen.Mask(job)
		}
	}
	describeData(&out, set, r, seen)
	return out
}

// describeFailure returns nil for nil.
func describeFailure(f *registry.ReleaseFailure, seen *visibility.Scope) *api.ReleaseFailure {
	if f == nil {
		return nil
	}
	out := &api.ReleaseFailure{Unit: unit.Name(f.Unit), Machine: registry.MachineID(f.Machine), Hostname: f.Hostname,
		Cause: f.Cause, Unplaceable: f.Unplaceable, Update: f.Rollout, At: timeOf(f.UnixMs)}
	if seen != nil {
		out.Unit = unit.Name(seen.Mask(f.Unit))
		out.Cause = seen.Mask(f.Cause)
	}
	return out
}

// describeData adds what a release means for the data of its units.
func describeData(out *api.Release, set string, r *registry.Release, seen *visibility.Scope) {
	mask := func(text string) string { return text }
	if seen != nil {
		mask = seen.Mask
	}
	out.DataBackTo = r.DataBackTo
	for _, name := range r.StoppedFirst {
		out.StoppedFirst = append(out.StoppedFirst, unit.Name(mask(name)))
	}
	for _, name := range r.Kept {
		out.Kept = append(out.Kept, unit.Name(mask(name)))
	}
	for _, d := range r.Downgrades {
		one := api.Downgrade{Unit: unit.Name(mask(d.Unit)), Down: d.Down, Repair: mask(apps.Repair(set, r, d))}
		out.Downgrades = append(out.Downgrades, one)
	}
}

func timeOf(unixMs int64) time.Time {
	if unixMs == 0 {
		return time.Time{}
	}
	return time.UnixMilli(unixMs)
}

// Mask hides the units of other applications from a deployer. It returns nil for other callers.
func (h Releaser) Mask(caller control.Caller) *visibility.Scope {
	if !caller.IsDeployer() {
		return nil
	}
	return h.Within(caller.Sets).Scope()
}

// DescribeBegun returns the response that a waiting release would have got, had it begun at once.
// seen may be nil.
func DescribeBegun(set string, release apps.Proposal, notes []string, seen *visibility.Scope) *api.Released {
	begun := plan{Proposal: release}
	begun.Notes = notes
	return begun.result(set, seen).Released
}
