package main

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/agent/image"
)

// mountedImages finds the images of --mount=type=image as it finds the one that runs: by the
// same policy, and pulled if need be.
func (a *app) mountedImages(o *runOptions) (all []*image.Image, err error) {
	for i, m := range o.spec.Images {
		other := &runOptions{pull: o.pull, explain: o.explain, pinned: o.pinned, quiet: o.quiet}
		other.spec.Image = m.Image
		img, err := a.image(other)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m.Flag(), err)
		}
		o.spec.Images[i].Layers, all = img.Layers, append(all, img)
	}
	return all, nil
}

// mountLeases makes a container hold the images that it mounts, besides its own.
type mountLeases struct {
	leases
	mounted []*image.Image
}

func (l mountLeases) Hold(holder string) error {
	if err := l.store.HoldMounted(context.Background(), holder, l.mounted); err != nil || l.img == nil {
		return err
	}
	return l.leases.Hold(holder)
}
