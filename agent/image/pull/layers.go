package pull

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/unpack"
)

// layers brings all layers into the store, several at a time. The first
// failure ends the others.
func (p *Puller) layers(ctx context.Context, session *image.Session, from *repository, blobs []image.Descriptor, diffIDs []image.Digest) error {
	if err := session.Claim(diffIDs...); err != nil { // so that the first don't take the space of the later ones
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	slots := make(chan struct{}, p.cfg.LayersAtOnce)
	var wg sync.WaitGroup
	for _, blob := range blobs {
		p.cfg.Watch(image.Status{Layer: blob.Digest, Phase: image.Waiting, Total: blob.Size})
	}
	for i, blob := range blobs {
		wg.Go(func() {
			slots <- struct{}{}
			leave := sync.OnceFunc(func() { <-slots })
			defer leave()
			if ctx.Err() != nil {
				return
			}
			begin := p.wait(ctx, blob)
			defer begin()
			made, err := session.Layer(ctx, diffIDs[i], func(fresh image.Fresh) error {
				begin()
				defer leave() // the next one need not wait until this one is on the disk
				return p.layer(ctx, session, from, blob, diffIDs[i], fresh)
			})
			switch {
			case err != nil:
				cancel(fmt.Errorf("layer %s: %w", blob.Digest.Short(), err))
			case made:
				p.cfg.Watch(image.Status{Layer: blob.Digest, Phase: image.Complete, Done: blob.Size, Total: blob.Size})
			default:
				p.cfg.Watch(image.Status{Layer: blob.Digest, Phase: image.Exists, Done: blob.Size, Total: blob.Size})
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// wait reports now and then that we are waiting for a layer, which another process
// may be fetching. It stops when the returned function is called.
func (p *Puller) wait(ctx context.Context, blob image.Descriptor) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var telling sync.WaitGroup
	telling.Go(func() {
		ticker := time.NewTicker(waitingEvery)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				p.cfg.Watch(image.Status{Layer: blob.Digest, Phase: image.Waiting, Total: blob.Size})
			}
		}
	})
	return func() {
		cancel()
		telling.Wait()
	}
}

// waitingEvery is how often a pull that waits for another says so.
const waitingEvery = 30 * time.Second

// layer fetches and unpacks one layer. What an earlier pull left may be garbage,
// after a power cut or from another source: then all of it is fetched.
func (p *Puller) layer(ctx context.Context, session *image.Session, from *repository, blob image.Descriptor, diffID image.Digest, fresh image.Fresh) error {
	p.unpacking.Add(1)
	defer p.unpacking.Add(-1)
	f, err := p.fetch(ctx, session, from, blob)
	if err != nil {
		return err
	}
	done := false
	defer func() { f.close(done) }()
	want := unpack.Want{Blob: blob.Digest, BlobBytes: blob.Size, DiffID: diffID, Busy: p.busy}
	want.FreeSpace = p.cfg.FreeSpace.Meter(ctx, fresh.Root())
	report, err := unpack.Into(ctx, fresh, f, want, p.cfg.Limits)
	if errors.Is(err, image.ErrMismatch) && f.resumed > 0 {
		p.logf("layer %s: the partial download is damaged; fetching the whole layer", blob.Digest.Short())
		if err := errors.Join(f.restart(), os.RemoveAll(fresh.Root()), os.Mkdir(fresh.Root(), 0o755)); err != nil {
			return err
		}
		report, err = unpack.Into(ctx, fresh, f, want, p.cfg.Limits)
	}
	if errors.Is(err, image.ErrMismatch) && f.partial != nil { // no later pull may resume from this
		return errors.Join(err, f.partial.Empty())
	}
	if err != nil {
		return err
	}
	done = true
	for _, remark := range report.Remarks() {
		p.logf("layer %s: %s", blob.Digest.Short(), remark)
	}
	return nil
}

// busy says whether a layer is being unpacked for each processor.
func (p *Puller) busy() bool { return int(p.unpacking.Load()) >= runtime.GOMAXPROCS(0) }
