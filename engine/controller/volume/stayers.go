package volume

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// whyUnitStays names a unit that would keep the volumes in use on their primary during a hand-over;
// empty: there is none. Such a unit names a volume as one of which each machine has its own.
func (v *datasetView) whyUnitStays(primary registry.MachineID) string {
	var reasons []string
	for name := range v.Cluster.Units(primary) {
		is := v.Cluster.Unit(name)
		isUnbound := is.Options.Fresh || is.Options.Global
		if !isUnbound || !is.Wanted || len(is.Options.MachineOf) > 0 {
			continue
		}
		for _, written := range is.Volumes {
			volume, _ := name.Expand(written) // it was tried before
			if slices.Contains(v.volumes, volume) && !v.groups.isInGroupOf(name, volume) {
				reasons = append(reasons, fmt.Sprintf("%s uses volume %s, and would not follow it because of Data=fresh or Global=; give that unit a volume of its own, or unload it", name, volume))
			}
		}
	}
	if len(reasons) == 0 {
		return ""
	}
	return slices.Min(reasons)
}
