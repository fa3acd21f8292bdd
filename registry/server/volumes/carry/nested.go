package carry

import (
	"iter"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// A directory can have the directories of other units in it. Those travel in its copy, and are deleted with it.

// within yields the former machine's records of a request's directory, and of those inside it.
func within(v registry.View, in calls.CarryRequest) iter.Seq2[string, *registry.Volume] {
	return func(yield func(string, *registry.Volume) bool) {
		for rest, rec := range registry.Under[string](v, registry.VolumeKey(in.From, in.Directory)) {
			if rest != "" && !strings.HasPrefix(rest, "/") {
				continue
			}
			record, _ := registry.Decode[registry.Volume](rec) // one that can't be read names no unit
			if !yield(in.Directory+rest, record) {
				return
			}
		}
	}
}

func usersWithin(v registry.View, in calls.CarryRequest) (users []string) {
	for _, record := range within(v, in) {
		users = append(users, record.GetUnits()...)
	}
	return users
}

// checkLeft delays a copy while a unit that moves, too, may still write into the directory.
func checkLeft(p *status.Snapshot, in calls.CarryRequest) error {
	assignment := func(name string) *registry.Assignment {
		return registry.Lookup[registry.Assignment](p.View, registry.AssignmentKey(in.From, unit.Name(name)))
	}
	follows := func(name, other unit.Name) bool {
		file := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetFile()
		data := p.Files.About(p.View, unit.Hash(file), name).Data
		return data != nil && slices.Contains(data.Tied(), other)
	}
	for _, user := range usersWithin(p.View, in) {
		a := assignment(user)
		name := unit.Name(user)
		// The former machine knows by itself whether the unit has left a directory, but not a volume.
		isCheckedThere := name == in.Unit && unit.IsDirectory(in.Directory)
		if a == nil || a.Global || isCheckedThere {
			continue
		}
		moves := a.Target == registry.Target_GONE || name == in.Unit
		if moves || follows(name, in.Unit) || follows(in.Unit, name) {
			return api.Conflict("%s has not left yet", name)
		}
	}
	return nil
}

// checkArrived delays a deletion until the caller has taken over the directory, and all that are inside it.
// Otherwise the cluster would lose track of the data, or another unit would find nothing to fetch.
func checkArrived(v registry.View, caller registry.MachineID, in calls.CarryRequest) error {
	for dir, former := range within(v, in) {
		own := registry.Lookup[registry.Volume](v, registry.VolumeKey(caller, dir))
		isUser := func(name string) bool { return slices.Contains(former.GetUnits(), name) }
		isCurrent := dir == in.Directory || own.GetUsedUnixMs() > former.GetUsedUnixMs()
		if !isCurrent || !slices.ContainsFunc(own.GetUnits(), isUser) {
			const format = "discard %s: machine %s has not reported its copy of %s yet"
			return api.Conflict(format, in.Directory, caller.Short(), dir)
		}
	}
	return nil
}
