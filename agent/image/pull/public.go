package pull

import (
	"context"
	"errors"
	"fmt"

	"github.com/google/go-containerregistry/pkg/authn"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/unit/run"
)

// IsPublic says whether an image's registry, or a mirror of it, serves the image to a client without
// a login. It uses no login and nothing that this machine has stored. With an error, that is not known.
func (p *Puller) IsPublic(ctx context.Context, name string) (bool, error) {
	ref, err := image.ParseReference(name)
	if err != nil {
		return false, err
	}
	for _, src := range p.cfg.Registries.Sources(ref) { // the last is the registry itself
		err = p.askAnonymously(ctx, ref, src)
		if err == nil {
			return true, nil
		}
		if ctx.Err() != nil {
			return false, fmt.Errorf("%s: %w", src.Host, whyEnded(ctx, err))
		}
		err = explain(err, ref, src, p.cfg.Registries)
	}
	if errors.Is(err, ErrUnauthorized) || errors.Is(err, ErrNoSuchImage) || errors.Is(err, image.ErrMismatch) {
		return false, nil
	}
	return false, err
}

func (p *Puller) askAnonymously(ctx context.Context, ref image.Reference, src image.Source) error {
	from, err := connect(ctx, src, p.hosts, singleKeychain{authn.Anonymous})
	if err != nil {
		return err
	}
	switch {
	case ref.Digest == "":
		_, err = from.digest(ctx, ref.Tag)
	case ref.Registry == run.DefaultRegistry: // Docker Hub counts a download of the manifest as a pull
		_, err = from.digest(ctx, ref.Digest.String())
	default: // a deployer may run this registry, so it must show the manifest, not just confirm the digest
		_, _, err = from.document(ctx, ref.Digest)
	}
	return err
}
