package unit

import "github.com/clusterd/clusterd/unit/hostpath"

// HostPaths are the paths of HostPath=.
func (o *Options) HostPaths() []string {
	if len(o.features) == 0 {
		return nil
	}
	paths, _ := OptionValue(o, hostpath.Key())
	return paths
}
