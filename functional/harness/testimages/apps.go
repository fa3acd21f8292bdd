package testimages

import (
	"strings"

	"github.com/google/go-containerregistry/pkg/v1"

	"github.com/clusterd/clusterd/functional/harness/apps"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// BuildApp makes the image of a real application from the layers of make app-layers.
func BuildApp(c *cluster.Cluster, reference string) v1.Image {
	layers := needs.Built(c, "bin/apps", "app-layers")
	image, err := apps.Image(c.Context(), "functional/harness/apps/images", layers, reference)
	c.Check(err)
	return image
}

// Publish puts an image into the lab's registry. Machines pull it when they need it.
func Publish(c *cluster.Cluster, reference string, image v1.Image) {
	if !strings.Contains(reference, "/") {
		reference = "library/" + reference
	}
	c.Check(c.Lab.Push(c.Context(), map[string]v1.Image{reference: image}))
}
