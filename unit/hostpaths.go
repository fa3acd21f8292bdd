package unit

import (
	"slices"

	"github.com/clusterd/clusterd/unit/hostpath"
)

// HostPaths are the paths of HostPath=.
func (o *Options) HostPaths() []string {
	if len(o.features) == 0 {
		return nil
	}
	paths, _ := OptionValue(o, hostpath.Key())
	return paths
}

// StaysWith says whether the unit n stays on the machine where it has used a path, as it would with
// a named volume. Instances of a template, and units whose data may be elsewhere, don't.
func (o *Options) StaysWith(n Name, path string) bool {
	_, instance := n.Instance()
	return !instance && !o.Fresh && o.Replication().Copies == 0 && HoldsData(path) && slices.Contains(o.HostPaths(), path)
}

// DataPaths are the paths of HostPath= that the unit n stays with.
func (o *Options) DataPaths(n Name) []string {
	return slices.DeleteFunc(slices.Clone(o.HostPaths()), func(path string) bool { return !o.StaysWith(n, path) })
}
