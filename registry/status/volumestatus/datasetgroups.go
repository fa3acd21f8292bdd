package volumestatus

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// groupProblems are the risks of a dataset that does not match its group of units yet.
func (p Replication) groupProblems(d status.Dataset) (found []api.CopyProblem) {
	add := func(kind, what, next string) {
		found = append(found, api.CopyProblem{Volume: strings.Join(d.Volumes, ", "), Units: d.UnitNames(), Kind: kind, What: what, Next: next})
	}
	primary := registry.MachineID(d.Primary)
	if d.InElection() || d.Removed {
		return nil
	}
	running, unfenced := p.writers(d)
	problem := p.ReplicaReport(d, d.Primary).GetJoinProblem()
	if problem != "" {
		add("join", "on "+p.Called(primary)+": "+problem, "remove the cause; the next start of its units tries again")
	}
	// Of two datasets, only the one that the other joins has these.
	if len(d.Apart) > 0 && (d.JoinWaits != "" || len(d.Joining) > 0 && len(running) > 0) {
		what := "is not copied at one instant with " + strings.Join(slices.Sorted(maps.Keys(d.Apart)), ", ") + ", which its units also use"
		if d.Copies > 1 {
			what += ", so no standby takes over by itself"
		}
		switch names := strings.Join(running, " "); {
		case d.JoinWaits != "":
			add("apart", what, d.JoinWaits)
		case len(running) == 1:
			add("apart", what, "the next restart merges them: clusterctl restart "+names)
		default: // they may share a volume
			add("apart", what, "they are merged once no container has them: clusterctl stop "+names+" && clusterctl start "+names)
		}
	}
	if len(unfenced) > 0 {
		next := "clusterctl restart " + strings.Join(unfenced, " ")
		add("unfenced", "is used by "+strings.Join(unfenced, ", ")+", which would write on after a standby has taken over", next)
	}
	return found
}

// writers returns the units that are launched with a dataset's volumes, and those of them that lack their fencing.
func (p Replication) writers(d status.Dataset) (running, unfenced []string) {
	primary := registry.MachineID(d.Primary)
	for _, user := range d.Users {
		name := unit.Name(user)
		a := registry.Lookup[registry.Assignment](p.View, registry.AssignmentKey(primary, name))
		o := registry.Lookup[registry.Observed](p.View, registry.ObservedKey(primary, name))
		if unit.MakesVolume(name) || o.GetActive() != "active" || a == nil {
			continue
		}
		running = append(running, user)
		if a.Fenced && !o.Fenced && o.Generation == a.Generation {
			unfenced = append(unfenced, user)
		}
	}
	return running, unfenced
}

// RemoveFrom changes a dataset's record so that some of its volumes are deleted, if no unit has them.
func (p Volumes) RemoveFrom(d status.Dataset, volumes []string) error {
	rest := slices.DeleteFunc(slices.Clone(d.Volumes), func(volume string) bool { return slices.Contains(volumes, volume) })
	for _, volume := range volumes {
		if !slices.Contains(d.Volumes, volume) {
			return api.BadRequest("%s and %s are not replicated together; remove them one after the other", d.Volumes[0], volume)
		}
		unused := slices.Contains(d.Unused, volume)
		if name := p.userOf(d, volume, unused); name != "" {
			return api.Conflict("volume %s: %s still has it; unload or destroy that unit first: clusterctl unload %[2]s", volume, name)
		}
	}
	switch {
	case len(rest) == 0:
		d.Removed = true
	case d.InElection() || len(d.Sources) > 0:
		return api.Conflict("volume %s: its copies are being compared or merged; try again afterwards", volumes[0])
	default:
		d.Volumes, d.Erased = rest, append(d.Erased, volumes...)
	}
	return nil
}

// userOf names a unit that has a volume; even a stopped one could be started by a timer. unused is
// the leader's word that the units which are to run no longer name it.
func (p Volumes) userOf(d status.Dataset, volume string, unused bool) unit.Name {
	names := append(p.List(volume)[0].Units, d.UnitNames()...)
	for _, name := range d.Users {
		names = append(names, unit.Name(name))
	}
	for _, name := range names {
		u, known := unitstatus.Of(p.Snapshot).Get(name)
		wanted := u.Target == api.TargetLaunched || u.Target == api.TargetLoaded || slices.Contains(d.Users, string(name)) && len(u.States) > 0
		leaving := !wanted && len(u.States) > 0
		if known && (wanted && !unused || leaving) {
			return name
		}
	}
	return ""
}

// hasStandby says that another machine has a whole copy of a replicated volume.
func (p Replication) hasStandby(d status.Dataset) bool {
	return slices.ContainsFunc(d.GetStandbys(), func(id string) bool { return p.ReplicaReport(d, id).GetComplete() })
}
