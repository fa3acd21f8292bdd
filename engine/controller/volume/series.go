package volume

import (
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// applySeries tells placement which implicit volumes a unit's name stands for from now on.
func (lv *localVolumes) applySeries(name string, _ registry.Event) {
	for rec := range lv.Records.Range(registry.Prefix(registry.VolumesPrefix)) {
		rest := strings.TrimPrefix(rec.Key, registry.VolumesPrefix)
		if _, volume, _ := strings.Cut(rest, "/"); implicit.IsOf(volume, name) {
			lv.applyVolume(rest, registry.Event{Record: rec})
		}
	}
}
