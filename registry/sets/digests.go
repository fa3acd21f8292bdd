package sets

import (
	"cmp"
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// addEarlierDigests gives a way back to the units that a release pins for the first time, such as
// templates and the jobs of timers: the digest that they, or else others of the set, have run. Without
// one they would keep the image of a failed release. members begins with the wanted units.
func addEarlierDigests(members []member, wanted []Wanted, present map[unit.Name]*registry.Unit) {
	ran := map[string]string{}
	for _, w := range wanted {
		if len(w.Pushed) > 0 {
			maps.Copy(ran, registry.Present(present[w.Name]).GetImages())
		}
	}
	for i, w := range wanted {
		m := members[i]
		for _, image := range w.Pushed {
			if m.Before == nil || m.Before.Version.Images[image] != "" {
				continue
			}
			if digest := cmp.Or(registry.Present(present[w.Name]).GetImages()[image], ran[image]); digest != "" && digest != m.Want.Version.Images[image] {
				m.Before = proto.CloneOf(m.Before)
				proto.Merge(m.Before.Version, &registry.UnitVersion{Images: map[string]string{image: digest}})
			}
		}
	}
}
