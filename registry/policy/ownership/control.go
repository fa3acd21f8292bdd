package ownership

import (
	"fmt"

	"github.com/clusterd/clusterd/registry"
)

// OtherMachines returns the machines that are not control machines.
func OtherMachines(view registry.View) (others []registry.MachineID) {
	for id := range registry.Under[registry.MachineID](view, registry.MachinesPrefix) {
		if _, control := view.Get(registry.MemberKey(id)); !control {
			others = append(others, id)
		}
	}
	return others
}

// ControlWarnings says that a deployer's units may run beside the cluster's keys, if there is another place for them.
func ControlWarnings(view registry.View, set string) []string {
	if registry.GrantOf(view, set).GetWorkersOnly() || len(OtherMachines(view)) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the application %s may run on control machines, which have the cluster's keys; an admin prevents this with: clusterctl grant --set %[1]s --no-control-machines", set)}
}
