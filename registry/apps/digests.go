package apps

import (
	"cmp"
	"maps"
	"slices"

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

// failedImagesMax is how many failed digests a set remembers.
const failedImagesMax = 20

// NoteFailedImages remembers the new digests of the unit for which the latest release goes back.
func NoteFailedImages(s *registry.Set, failed *registry.ReleaseUnits) {
	r := Latest(s)
	wanted := failed.GetWant().GetVersion().GetImages()
	for _, image := range slices.Sorted(maps.Keys(wanted)) {
		before := failed.GetBefore().GetVersion().GetImages()[image]
		if before == "" || before == wanted[image] { // nothing shows that the image is at fault
			continue
		}
		requested := cmp.Or(r.QueuedUnixMs, r.SubmittedUnixMs)
		entry := &registry.FailedImage{Digest: wanted[image], Before: before, RequestedUnixMs: requested}
		s.FailedImages = slices.Insert(s.FailedImages, 0, entry)
	}
	s.FailedImages = s.FailedImages[:min(len(s.FailedImages), failedImagesMax)]
}
