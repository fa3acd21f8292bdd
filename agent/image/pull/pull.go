package pull

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/logins"
	"github.com/clusterd/clusterd/agent/image/processor"
	"github.com/clusterd/clusterd/agent/image/unpack"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
)

// Config is what a Puller works with. Store is required.
type Config struct {
	Store        *image.Store
	Registries   *image.Registries // nil: every registry itself, securely
	Keychain     authn.Keychain    // nil: docker's and podman's files of logins
	Policy       *image.Policy     // nil: everything is allowed
	Socket       string            // at which clusterd helps; empty: there is none
	FreeSpace    diskspace.Client
	Platform     image.Platform // zero: this machine's
	Limits       unpack.Limits
	LayersAtOnce int // 0: 4
	// Stall ends a transfer that brings less than 4 KiB in that time; it is begun
	// again where it was, a few times. 0: a minute.
	Stall    time.Duration
	Progress io.Writer          // gets a line for each step; nil: silence
	Watch    func(image.Status) // told how far each layer is, from several goroutines at once; nil: nobody
	// Admit may refuse an image before its layers are fetched and its name is moved to it. Only
	// Ref, Digest and Manifest are set. Nil: all are admitted.
	Admit func(context.Context, *image.Image) error
}

// Puller fetches images. It may be used by several goroutines at once.
type Puller struct {
	cfg    Config
	chosen bool // the caller chose the platform: a local image must match it
	hosts  *hosts
	quick  time.Duration // a blob that arrives within this time is not kept for resuming

	unpacking atomic.Int32 // layers
	logins    sync.Map     // the cluster's, by registry
	inCluster atomic.Bool  // clusterd takes part

	mu sync.Mutex // guards Progress
}

// New returns a puller; the caller closes it.
func New(cfg Config) *Puller {
	if cfg.Registries == nil {
		cfg.Registries = &image.Registries{}
	}
	if cfg.Keychain == nil {
		cfg.Keychain = logins.Keychain{}
	}
	if cfg.Policy == nil {
		cfg.Policy = &image.Policy{}
	}
	chosen := cfg.Platform != (image.Platform{})
	if !chosen {
		cfg.Platform = image.Here()
	}
	cfg.LayersAtOnce = cmp.Or(cfg.LayersAtOnce, 4)
	if cfg.Progress == nil {
		cfg.Progress = io.Discard
	}
	cfg.Stall = cmp.Or(cfg.Stall, stallTimeout)
	if cfg.Watch == nil {
		cfg.Watch = func(image.Status) {}
	}
	p := &Puller{cfg: cfg, chosen: chosen, hosts: newHosts(cfg.Registries, cfg.Stall), quick: quickBlob}
	p.cfg.Keychain = authn.NewMultiKeychain(cfg.Keychain, clusterLogins{p})
	return p
}

// Close lets go of idle connections.
func (p *Puller) Close() { p.hosts.close() }

// Pull makes sure that ref is in the store and as its registry has it. A
// reference with a digest that is here already touches no network; a tag that
// is up to date costs one request. fresh says whether anything was fetched.
func (p *Puller) Pull(ctx context.Context, ref string) (img *image.Image, fresh bool, err error) {
	r, err := image.ParseReference(ref)
	if err != nil {
		return nil, false, err
	}
	if r.Digest != "" {
		r.Tag = ""
		if img, err := p.cfg.Store.Get(r); err == nil && p.fits(img) {
			return img, false, nil
		}
	}
	return p.pullWithHelp(ctx, ref, r)
}

// pullFromRegistries asks the mirrors and the registry of r, which the user wrote as ref.
func (p *Puller) pullFromRegistries(ctx context.Context, ref string, r image.Reference) (img *image.Image, fresh bool, err error) {
	session, err := p.cfg.Store.BeginClaiming(ctx)
	if err != nil {
		return nil, false, fmt.Errorf("pull %s: %w", ref, err)
	}
	defer session.Close()
	var failed []error
	for _, src := range p.cfg.Registries.Sources(r) {
		fresh, err := p.pullFrom(ctx, session, r, src)
		if err == nil {
			img, err := p.cfg.Store.Get(r)
			return img, fresh, err
		}
		if ctx.Err() != nil {
			return nil, false, fmt.Errorf("pull %s: %w", ref, context.Cause(ctx))
		}
		if errors.Is(err, image.ErrRefused) {
			failed = []error{err}
			break
		}
		failed = append(failed, p.explain(err, r, src))
	}
	err = errors.Join(failed...)
	if !interrupted(err) {
		session.Undo()
	}
	return nil, false, fmt.Errorf("pull %s: %w", ref, err)
}

// fits says whether an image that is here is the variant that is wanted, and sound.
func (p *Puller) fits(img *image.Image) bool {
	return (!p.chosen || img.Platform.Fits(p.cfg.Platform)) && p.cfg.Store.Intact(img)
}

func (p *Puller) logf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.cfg.Progress, format+"\n", args...)
}

// pullFrom does the whole pull from one source.
func (p *Puller) pullFrom(ctx context.Context, session *image.Session, ref image.Reference, src image.Source) (fresh bool, err error) {
	from, err := connect(ctx, src, p.hosts, p.cfg.Keychain)
	if err != nil {
		return false, err
	}
	want := ref.Digest
	if want == "" {
		if want, err = from.digest(ctx, ref.Tag); err != nil {
			return false, err
		}
		if here, err := p.cfg.Store.Get(ref); err == nil && here.Digest == want && p.fits(here) {
			if p.cfg.Store.Pulled(ref.String()) == "" { // it came another way, but is the same
				return false, session.TagPulled(ref, here.Digest, here.Manifest, here.ConfigID)
			}
			return false, nil
		}
	}
	p.logf("%s: fetching from %s", ref.Familiar(), src)
	p.cfg.FreeSpace.TakeLast(ctx, p.cfg.Store.Dir())
	chosen, err := p.find(ctx, session.PutBlob, from, want, p.cfg.Platform)
	if err != nil {
		return false, err
	}
	if p.cfg.Admit != nil {
		if err := p.cfg.Admit(ctx, &image.Image{Ref: ref.String(), Digest: chosen.top, Manifest: chosen.digest}); err != nil {
			return false, err
		}
	}
	config, err := from.smallBlob(ctx, chosen.doc.Config)
	if err != nil {
		return false, fmt.Errorf("configuration: %w", err)
	}
	print, err := image.ParseConfig(config)
	if err != nil {
		return false, fmt.Errorf("configuration %s: %w", chosen.doc.Config.Digest, err)
	}
	if len(print.DiffIDs) != len(chosen.doc.Layers) {
		return false, fmt.Errorf("manifest %s has %d layers, its configuration %d", chosen.digest, len(chosen.doc.Layers), len(print.DiffIDs))
	}
	if print.Platform.Architecture != "" && print.Platform.Architecture != p.cfg.Platform.Architecture {
		p.logf("%s: warning: made for %s, this is %s", ref.Familiar(), print.Platform, p.cfg.Platform)
	}
	if err := p.layers(ctx, session, from, chosen.doc.Layers, print.DiffIDs); err != nil {
		return false, err
	}
	configID, err := session.PutBlob(config)
	if err != nil {
		return false, err
	}
	return true, session.TagPulled(ref, chosen.top, chosen.digest, configID)
}

// chosen is the manifest to take.
type chosen struct {
	top    image.Digest // what the reference stands for: an index, or digest itself
	digest image.Digest
	doc    *image.Document
}

// find fetches the document want, and if that is an index the manifest in it for a platform.
// It passes each to keep.
func (p *Puller) find(
	ctx context.Context, keep func([]byte) (image.Digest, error), from *repository, want image.Digest, on image.Platform,
) (chosen, error) {
	data, doc, err := from.document(ctx, want)
	if err != nil {
		return chosen{}, err
	}
	top, err := keep(data)
	if err != nil {
		return chosen{}, err
	}
	if !doc.IsIndex() {
		return chosen{top: top, digest: top, doc: doc}, nil
	}
	platformOf := func(d image.Descriptor) (image.Platform, error) { return from.platform(ctx, d) }
	desc, err := image.ChooseAsking(doc.Manifests, on, processor.Level(), platformOf)
	if err != nil {
		return chosen{}, err
	}
	data, doc, err = from.document(ctx, desc.Digest)
	switch {
	case err != nil:
		return chosen{}, err
	case doc.IsIndex():
		return chosen{}, fmt.Errorf("%s is a list within a list; that is not supported", desc.Digest)
	case int64(len(data)) != desc.Size:
		return chosen{}, fmt.Errorf("manifest: %w: %s has %d bytes, its list says %d", image.ErrMismatch, desc.Digest, len(data), desc.Size)
	case desc.MediaType != "" && desc.MediaType != doc.MediaType:
		return chosen{}, fmt.Errorf("manifest %s declares the type %q, but its list says %q", desc.Digest, doc.MediaType, desc.MediaType)
	}
	if _, err := keep(data); err != nil {
		return chosen{}, err
	}
	return chosen{top: top, digest: desc.Digest, doc: doc}, nil
}

// Newest asks what ref stands for at its registry now, and fetches nothing. The digest is
// the one that [Puller.Pull] would give the image.
func (p *Puller) Newest(ctx context.Context, ref string) (image.Digest, error) {
	r, err := image.ParseReference(ref)
	if err != nil || r.Digest != "" {
		return r.Digest, err
	}
	p.askCluster(ctx, r).Close() // for its login
	return p.newest(ctx, "ask for", ref, r)
}

func (p *Puller) newest(ctx context.Context, verb, ref string, r image.Reference) (image.Digest, error) {
	var failed []error
	for _, src := range p.cfg.Registries.Sources(r) {
		from, err := connect(ctx, src, p.hosts, p.cfg.Keychain)
		if err == nil {
			var d image.Digest
			if d, err = from.digest(ctx, r.Tag); err == nil {
				return d, nil
			}
		}
		if ctx.Err() != nil {
			return "", fmt.Errorf("%s %s: %w", verb, ref, whyEnded(ctx, err))
		}
		failed = append(failed, p.explain(err, r, src))
	}
	return "", fmt.Errorf("%s %s: %w", verb, ref, errors.Join(failed...))
}
