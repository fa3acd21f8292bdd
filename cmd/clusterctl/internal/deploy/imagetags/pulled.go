package imagetags

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
)

// Pulled returns the short names of the images whose pulls a set remembers. It is for notes, so
// without an answer there are none.
func Pulled(ctx context.Context, client *api.Client, set string) (names []string) {
	list, _ := api.ImagesCall.Do(ctx, client, api.None{})
	for _, image := range list.Images {
		if image.Origin == api.ImagePulled && image.Set == set {
			names = append(names, image.Name)
		}
	}
	return slices.Compact(names)
}
