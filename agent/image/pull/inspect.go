package pull

import (
	"context"
	"errors"
	"fmt"

	"github.com/clusterd/clusterd/agent/image"
)

// Inspected is an image at its registry.
type Inspected struct {
	*image.Blueprint
	Digest image.Digest // that its name stands for
}

// Inspect reads an image's configuration at its registry. It fetches no layer, and stores nothing.
// login is the cluster's, or empty.
func (p *Puller) Inspect(ctx context.Context, name, login string) (*Inspected, error) {
	ref, err := image.ParseReference(name)
	if err != nil {
		return nil, err
	}
	p.logins.Store(ref.Registry, login)
	var failed []error
	for _, src := range p.cfg.Registries.Sources(ref) {
		found, err := p.inspectAt(ctx, ref, src)
		if err == nil {
			return found, nil
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("ask for %s: %w", name, context.Cause(ctx))
		}
		failed = append(failed, explain(err, ref, src, p.cfg.Registries))
	}
	return nil, fmt.Errorf("ask for %s: %w", name, errors.Join(failed...))
}

func (p *Puller) inspectAt(ctx context.Context, ref image.Reference, src image.Source) (*Inspected, error) {
	from, err := connect(ctx, src, p.hosts, p.cfg.Keychain)
	if err == nil && ref.Digest == "" {
		ref.Digest, err = from.digest(ctx, ref.Tag)
	}
	if err != nil {
		return nil, err
	}
	chosen, err := p.find(ctx, func([]byte) (image.Digest, error) { return "", nil }, from, ref.Digest)
	if err != nil {
		return nil, err
	}
	config, err := from.smallBlob(ctx, chosen.doc.Config)
	if err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	blueprint, err := image.ParseConfig(config)
	return &Inspected{blueprint, ref.Digest}, err
}
