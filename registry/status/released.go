package status

import (
	"iter"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// Released is a version that a release under way may still give to a unit.
type Released struct {
	Name unit.Name
	Set  string // of the release
	File unit.Hash
}

// UnderRelease yields the versions that releases under way want, or would go back to. The engine
// writes a unit's record only when its step has come, so whoever asks what is in use needs these, too.
func UnderRelease(view registry.View) iter.Seq[Released] {
	return func(yield func(Released) bool) {
		for set, rec := range registry.Under[string](view, registry.SetsPrefix) {
			record, _ := registry.Decode[registry.Set](rec) // the engine can't carry out one that can't be read
			if !apps.UnderWay(apps.Latest(record)) {
				continue
			}
			content, _ := apps.Content(view, apps.Latest(record))
			for name, u := range apps.Units(content) {
				for _, state := range []*registry.UnitState{u.GetWant(), u.GetBefore()} {
					if state != nil && !yield(Released{name, set, unit.Hash(state.GetVersion().GetFile())}) {
						return
					}
				}
			}
		}
	}
}
