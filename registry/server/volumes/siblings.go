package volumes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/unit"
)

// siblings returns the volumes that an operation leaves alone, although a unit that it starts again
// has them beside a replaced one.
func siblings(p *status.Snapshot, o *registry.Operation) (names []string) {
	var users []unit.Name
	for _, name := range o.Volumes() {
		for _, v := range p.Volumes(name) {
			users = append(users, v.Units...)
		}
	}
	restarts := func(u unit.Name) bool { return slices.Contains(users, u) && slices.Contains(o.Stop, string(u)) }
	datasets := p.Datasets()
	for _, v := range p.Volumes("") {
		here := slices.ContainsFunc(o.Parts, func(part *registry.OperationPart) bool { return part.Machine == string(v.Machine) })
		used := slices.ContainsFunc(v.Units, restarts) && !slices.Contains(datasets[v.Name].GetUnused(), v.Name)
		if here && used && !slices.Contains(o.Volumes(), v.Name) {
			names = append(names, v.Name)
		}
	}
	return names
}

// checkSiblings refuses to start a unit on volumes of different times.
func checkSiblings(p *status.Snapshot, o *registry.Operation) error {
	if o.To != "" || o.Set != "" { // a move changes no content, and a rollback's plan names what stays
		return nil
	}
	left := siblings(p, o)
	if o.Kind == operation.RestoreBackup {
		left = slices.DeleteFunc(left, func(name string) bool { return p.Datasets()[name].GetBackup() == nil })
	}
	if len(left) == 0 {
		return nil
	}
	units, source := strings.Join(o.Stop, " "), o.Parts[0].Source
	mixed := "start with the present data of " + strings.Join(left, ", ")
	together := "restore them together: clusterctl volume restore " + strings.Join(append(o.Volumes(), left...), " ")
	singly := fmt.Sprintf("to replace volumes one by one: clusterctl stop %s, this command for each, and clusterctl start %[1]s", units)
	dataset := p.Datasets()[o.Volumes()[0]].GetVolumes()
	apart := slices.ContainsFunc(left, func(name string) bool { return !slices.Contains(dataset, name) })
	switch {
	case o.Kind == operation.RestoreBackup && o.Parts[0].Backups[0].Id == "":
		return api.Conflict("%s would %s; %s --from-backup --replace --stop; %s", units, mixed, together, singly)
	case o.Kind == operation.Restore && !apart:
		return api.Conflict("%s would %s; %s --at %s --stop; %s", units, mixed, together, source, singly)
	}
	return api.Conflict("%s would %s; %s", units, mixed, singly)
}
