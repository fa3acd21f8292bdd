package image

import (
	"path"
	"slices"
)

// VolumePaths returns in order where an image's volumes are, each once: docker reads
// VOLUME data as /data.
func VolumePaths(volumes map[string]struct{}) []string {
	var targets []string
	for name := range volumes {
		targets = append(targets, path.Join("/", name))
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}
