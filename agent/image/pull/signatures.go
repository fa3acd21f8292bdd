package pull

import (
	"context"
	"errors"
	"iter"
	"net/http"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/signature"
)

// Signatures asks ref's mirrors and registry in turn for signatures of digests. For each source
// it yields what it got, unverified, and what went wrong.
func (p *Puller) Signatures(ctx context.Context, ref image.Reference, digests []image.Digest) iter.Seq2[[]image.Signature, error] {
	p.askCluster(ctx, ref).Close() // for its login
	return func(yield func([]image.Signature, error) bool) {
		for _, src := range p.cfg.Registries.Sources(ref) {
			from, err := connect(ctx, src, p.hosts, p.cfg.Keychain)
			var found []image.Signature
			if err == nil {
				found, err = from.signatures(ctx, digests)
			}
			if err != nil {
				err = p.explain(err, ref, src)
			}
			if !yield(found, err) || ctx.Err() != nil {
				return
			}
		}
	}
}

// signatures continues after an error, and returns the first.
func (r *repository) signatures(ctx context.Context, digests []image.Digest) (found []image.Signature, first error) {
	note := func(err error) {
		if first == nil && !answered(err, http.StatusNotFound) {
			first = err
		}
	}
	for _, d := range digests {
		referrers, err := r.referrers(ctx, d)
		note(err)
		names := []string{"sha256-" + d.Hex() + ".sig"}
		for _, m := range referrers {
			names = append(names, m.String())
		}
		for _, name := range names {
			manifest, err := r.documentBytes(ctx, name)
			if err == nil {
				var more []image.Signature
				more, err = signature.FromManifest(manifest.content, func(l image.Descriptor) ([]byte, error) { return r.smallBlob(ctx, l) })
				found = append(found, more...)
			}
			note(err)
			if len(found) > 4*image.SignaturesMax {
				return found, errors.New("it has too many signatures of the image; remove some")
			}
		}
	}
	return found, first
}

func answered(err error, status int) bool {
	answer, ok := errors.AsType[*transport.Error](err)
	return ok && answer.StatusCode == status
}

// referrers asks by the referrers API, and else for the tag that stands in for it. Registries
// without the API refuse it in many ways, and signatures may be older than a registry's API.
func (r *repository) referrers(ctx context.Context, d image.Digest) (found []image.Digest, err error) {
	found, failed := r.askReferrers(ctx, d)
	index, err := r.documentBytes(ctx, "sha256-"+d.Hex())
	if err == nil {
		var tagged []image.Digest
		tagged, err = signature.Referrers(index.content)
		found = append(found, tagged...)
	}
	if answer, ok := errors.AsType[*transport.Error](failed); failed != nil && (!ok || answer.StatusCode >= 500 || overloaded(answer.StatusCode)) {
		return found, failed
	}
	return found, err
}
