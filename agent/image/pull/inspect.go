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
	Digest        image.Digest // that its name stands for
	Architectures []string     // empty: not known
	Foreign       bool         // its index has nothing for this machine, and the Blueprint is another architecture's
}

// Inspect reads an image's configuration at its registry. It fetches no layer, and stores only manifests.
// login is the cluster's, or empty.
func (p *Puller) Inspect(ctx context.Context, name, login string) (*Inspected, error) {
	ref, err := image.ParseReference(name)
	if err != nil {
		return nil, err
	}
	p.logins.Store(ref.Registry, login)
	p.inCluster.Store(true)
	var failed []error
	for _, src := range p.cfg.Registries.Sources(ref) {
		found, err := p.inspectAt(ctx, ref, src)
		if err == nil {
			return found, nil
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("ask for %s: %w", name, whyEnded(ctx, err))
		}
		failed = append(failed, p.explain(err, ref, src))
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
	from.kept = p.cfg.Store
	keep := func(data []byte) (image.Digest, error) {
		p.keepDocument(ctx, data)
		return "", nil
	}
	data, top, err := from.document(ctx, ref.Digest)
	if err != nil {
		return nil, err
	}
	p.keepDocument(ctx, data)
	found := &Inspected{Digest: ref.Digest}
	chosen, err := p.find(ctx, keep, from, ref.Digest, p.cfg.Platform)
	if others := top.Architectures(image.Platform{}); errors.Is(err, image.ErrPlatform) && len(others) > 0 {
		found.Foreign = true
		chosen, err = p.find(ctx, keep, from, ref.Digest, image.Platform{OS: "linux", Architecture: others[0]})
	}
	if err != nil {
		return nil, err
	}
	config, err := from.smallBlob(ctx, chosen.doc.Config)
	if err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	found.Blueprint, err = image.ParseConfig(config)
	if err != nil {
		return nil, err
	}
	found.Architectures = top.Architectures(found.Platform)
	return found, nil
}

// keepDocument stores a manifest until images are next removed, because Docker Hub counts each
// download of one as a pull. After an error, as with a full disk, it is only fetched again.
func (p *Puller) keepDocument(ctx context.Context, data []byte) {
	if session, err := p.cfg.Store.Begin(ctx); err == nil {
		defer session.Close()
		_, _ = session.PutBlob(data)
	}
}
