package imagehosts

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/status"
)

// PlanGivenUp removes the mark of a rollback target that was given up, once no kept version or release
// names the image, or it was pushed again.
func PlanGivenUp(p *status.Snapshot) (changes []Change) {
	marks := images.GivenUp(p.View)
	users := images.Users(p, marks)
	for _, mark := range marks {
		_, isNamed := users[mark.ID]
		if _, isBack := p.View.Get(registry.ImageKey(mark.ID)); isNamed && !isBack {
			continue
		}
		precondition := registry.Precondition{Key: registry.GivenUpImagesPrefix + mark.ID, Modified: mark.Modified}
		changes = append(changes, Change{Precondition: precondition,
			Ops: []registry.Op{{Delete: registry.Single(precondition.Key)}}})
	}
	return changes
}
