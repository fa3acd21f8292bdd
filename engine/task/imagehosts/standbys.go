package imagehosts

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// PlanStandbys gives the standbys of volumes their orders for the images that the datasets name.
func PlanStandbys(view registry.View) (ops []registry.Op) {
	wanted := map[string][]byte{}
	for _, rec := range registry.Under[string](view, registry.DatasetsPrefix) {
		d, _ := registry.Decode[registry.Dataset](rec) // one that can't be read has no standbys
		for _, image := range slices.Concat(d.GetImages(), d.GetLocalImages()) {
			order := &registry.ImageOrder{Version: registry.RecordVersion, Image: image, NeverPull: !slices.Contains(d.Images, image)}
			for _, id := range d.Standbys {
				key := registry.StandbyImagesOf(registry.MachineID(id)) + registry.StandbyImageID(image)
				if wanted[key] == nil || !order.NeverPull {
					wanted[key] = registry.Encode(order)
				}
			}
		}
	}
	if _, inUse := view.Get(registry.ImagesInUseKey); !inUse && len(wanted) > 0 {
		ops = append(ops, registry.Op{Key: registry.ImagesInUseKey, Value: []byte("yes")})
	}
	for rest, rec := range registry.Under[string](view, registry.ImageMachinesPrefix) {
		m, _, _ := registry.CutImageKey(rest)
		if wanted[rec.Key] == nil && strings.HasPrefix(rec.Key, registry.StandbyImagesOf(m)) {
			ops = append(ops, registry.Op{Delete: registry.Single(rec.Key)})
		} else if bytes.Equal(wanted[rec.Key], rec.Value) {
			delete(wanted, rec.Key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		ops = append(ops, registry.Op{Key: key, Value: wanted[key]})
	}
	return ops
}
