//go:build linux

package parcel

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/unpack"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
)

const (
	// DescriptionBytesMax has space for three documents and their signatures.
	DescriptionBytesMax = 6 * image.DocumentBytesMax
)

// Receiver stores parcels.
type Receiver struct {
	Store     *image.Store
	FreeSpace diskspace.Client
	// Pushed says that this machine must be able to pass the image on.
	Pushed bool
	Watch  func(image.Status) // nil: nobody
	// Admit may refuse the image once its signatures are stored. Only Ref, Digest and Manifest are set. Nil: all are admitted.
	Admit func(context.Context, *image.Image) error
}

// opened is a parcel whose description was read. Its user closes plain.
type opened struct {
	plain       *zstd.Decoder
	layers      *tar.Reader
	description Description
	contents    Contents
}

func open(from io.Reader, digest image.Digest, platform image.Platform) (o opened, err error) {
	o.plain, err = zstd.NewReader(from, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(windowBytes))
	if err != nil {
		return o, err
	}
	o.layers = tar.NewReader(o.plain)
	if _, err = o.layers.Next(); err == nil {
		err = json.NewDecoder(io.LimitReader(o.layers, DescriptionBytesMax)).Decode(&o.description)
	}
	if err != nil {
		o.plain.Close()
		return o, fmt.Errorf("read its description: %w", err)
	}
	o.description.Digest = digest
	if o.contents, err = o.description.Read(platform); err != nil {
		o.plain.Close()
	}
	return o, err
}

// Receive stores the image with ref's digest, under ref's tag if it has one. Its name appears last,
// so after an error there is no half of an image. Complete layers stay for the next attempt.
func (r Receiver) Receive(ctx context.Context, ref image.Reference, from io.Reader) error {
	in, err := open(from, ref.Digest, image.Here())
	if err != nil {
		return err
	}
	defer in.plain.Close()
	d, c := in.description, in.contents
	session, err := r.Store.BeginClaiming(ctx)
	if err != nil {
		return err
	}
	defer session.Close()
	if err := session.Claim(c.DiffIDs...); err != nil { // the parcel lacks those that are here
		return err
	}
	r.FreeSpace.TakeLast(ctx, r.Store.Dir())
	if ref.Tag != "" {
		ref.Digest = ""
	}
	_ = session.PutSignatures(d.Digest, d.Signatures) // the image is of use without them, unless a rule refuses it
	if r.Admit != nil {
		if err := r.Admit(ctx, &image.Image{Ref: ref.String(), Digest: d.Digest, Manifest: c.Manifest}); err != nil {
			return err
		}
	}
	if err := r.layers(ctx, session, in.layers, c.DiffIDs); err != nil {
		if errors.Is(err, unix.ENOSPC) {
			session.Undo()
		}
		return err
	}
	for _, document := range []image.Digest{d.Digest, c.Manifest, c.Config} {
		if _, err := session.PutBlob(d.find(document)); err != nil {
			return err
		}
	}
	return session.TagPulled(ref, d.Digest, c.Manifest, c.Config)
}

func (r Receiver) layers(ctx context.Context, session *image.Session, in *tar.Reader, diffIDs []image.Digest) error {
	for {
		h, err := in.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		id := image.Digest(h.Name)
		if !slices.Contains(diffIDs, id) {
			return fmt.Errorf("%w: it has no layer %.80q", image.ErrMismatch, h.Name)
		}
		if _, err := session.Layer(ctx, id, func(fresh image.Fresh) error { return r.layer(ctx, fresh, in, id, h.Size) }); err != nil {
			return fmt.Errorf("layer %s: %w", id.Short(), err)
		}
		r.tell(image.Status{Layer: id, Phase: image.Complete, Done: h.Size, Total: h.Size})
	}
	if lacks := Lacking(r.Store, diffIDs); len(lacks) > 0 {
		return fmt.Errorf("layer %s was not sent, and is not here; try again", lacks[0].Short())
	}
	return nil
}

func (r Receiver) layer(ctx context.Context, fresh image.Fresh, in io.Reader, id image.Digest, size int64) error {
	in = &watched{in, r, image.Status{Layer: id, Phase: image.Downloading, Total: size}}
	want := unpack.Want{BlobBytes: size, DiffID: id, FreeSpace: r.FreeSpace.MeterWithFloor(ctx, fresh.Root())}
	if _, err := unpack.Into(ctx, fresh, in, want, unpack.Limits{}); err != nil || !r.Pushed {
		return err
	}
	sum := sha256.New()
	if err := unpack.Join(ctx, fresh.Frame(), fresh.Root(), sum); err != nil || image.DigestFrom(sum.Sum(nil)) != id {
		return errors.Join(errors.New("it could not be passed on to other machines, as when it has a file twice; build it again, or use an image registry"), err)
	}
	return nil
}

func (r Receiver) tell(s image.Status) {
	if r.Watch != nil {
		r.Watch(s)
	}
}

// watched reports the progress of reading.
type watched struct {
	from   io.Reader
	to     Receiver
	status image.Status
}

func (w *watched) Read(p []byte) (int, error) {
	n, err := w.from.Read(p)
	w.status.Done += int64(n)
	w.to.tell(w.status)
	return n, err
}
