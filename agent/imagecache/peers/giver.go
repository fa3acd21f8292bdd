package peers

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/parcel"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
)

// holdMax is how long an answer waits for a pull's end, or for a free slot.
const holdMax = 2 * time.Second

// errBusy is told apart by its ID, conflict.
func errBusy() error { return api.Conflict("it is giving images to %d machines", api.ImageTakersMax) }

func parseExact(name string) (image.Reference, error) {
	ref, err := image.ParseReference(name)
	if err != nil || ref.Digest == "" {
		return ref, api.BadRequest("%q is not an image's name with a digest", name)
	}
	return ref, nil
}

// describe returns the description of an image that is here, if a machine may have it.
func (x *Exchange) describe(ctx context.Context, to registry.MachineID, ref image.Reference) (*image.Image, parcel.Description, error) {
	img, err := x.Store.Get(ref)
	if err != nil || !x.Store.Intact(img) {
		return nil, parcel.Description{}, nil
	}
	if err := x.CheckNeed(ctx, api.ImageNeed{Image: ref.String(), Machine: to}); err != nil {
		return nil, parcel.Description{}, err
	}
	d, err := parcel.Describe(x.Store, img, ref.Digest)
	return img, d, err
}

// Offer says whether an image is here. While it is on its way, the answer waits a little for it.
func (x *Exchange) Offer(ctx context.Context, to registry.MachineID, name string) (offer api.ImageOffer, err error) {
	ref, err := parseExact(name)
	if err != nil {
		return offer, err
	}
	for limit := time.After(holdMax); ; {
		distance, ended := x.distance(ref) // first, so that a pull that ends meanwhile is not missed
		img, d, err := x.describe(ctx, to, ref)
		if img != nil && err == nil {
			offer.Description, err = json.Marshal(d)
		}
		if img != nil || err != nil || distance == 0 {
			return offer, err
		}
		select {
		case <-ended:
		case <-limit:
			return api.ImageOffer{Distance: distance}, nil
		case <-ctx.Done():
			return offer, ctx.Err()
		}
	}
}

// Give writes a parcel with some layers of an image.
func (x *Exchange) Give(ctx context.Context, to registry.MachineID, in api.ImageLayers, begin func() io.Writer) error {
	ref, err := parseExact(in.Image)
	if err != nil {
		return err
	}
	select {
	case x.slots <- struct{}{}:
		defer func() { <-x.slots }()
	case <-time.After(holdMax):
		return errBusy()
	}
	img, _, err := x.describe(ctx, to, ref)
	if err != nil {
		return err
	} else if img == nil {
		return api.NotFound("it no longer has the image")
	}
	layers := slices.DeleteFunc(in.Layers, func(id string) bool { return !slices.Contains(img.DiffIDs, image.Digest(id)) })
	if err := x.Tool(ctx, nil, begin(), append([]string{forDaemon, "send", ref.String()}, layers...)...); err != nil {
		x.Log.Warn("image not given", "image", ref.Familiar(), "machine", to, "error", err)
		return err
	}
	x.Log.Info("image given", "image", ref.Familiar(), "machine", to, "layers", len(layers))
	return nil
}

// Lacking returns those of some layers that are not here.
func (x *Exchange) Lacking(layers []string) ([]string, error) {
	var ids []image.Digest
	for _, text := range layers {
		id, err := image.ParseDigest(text)
		if err != nil {
			return nil, api.BadRequest("layer: %v", err)
		}
		ids = append(ids, id)
	}
	return x.lacking(ids), nil
}

func (x *Exchange) lacking(ids []image.Digest) []string {
	lacks := []string{}
	for _, id := range parcel.Lacking(x.Store, ids) {
		lacks = append(lacks, id.String())
	}
	return lacks
}

// Receive stores a pushed image.
func (x *Exchange) Receive(ctx context.Context, in calls.ImageDelivery, from io.Reader) error {
	ref, err := parseExact(in.Image)
	if err != nil {
		return err
	}
	if err := x.Tool(ctx, from, nil, append([]string{forDaemon, "receive", ref.String()}, in.Sets...)...); err != nil {
		return api.Conflict("%v", err)
	}
	return nil
}
