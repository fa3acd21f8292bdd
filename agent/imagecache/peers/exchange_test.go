package peers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// giver has one image, which all machines but "stranger" need. Its parcels end when release is closed.
func giver(t *testing.T, release chan struct{}) (x *Exchange, name string) {
	store, _ := image.Open(t.TempDir())
	session, err := store.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	layer := image.DigestOf(nil)
	_, unpacked := session.Layer(t.Context(), layer, func(image.Fresh) error { return nil })
	config, err := session.PutBlob(fmt.Appendf(nil, `{"rootfs":{"type":"layers","diff_ids":[%q]}}`, layer))
	ref := image.Reference{Registry: "docker.io", Repository: "library/app", Digest: config}
	if err := errors.Join(unpacked, err, session.Tag(ref, config, config, config)); err != nil {
		t.Fatal(err)
	}
	return New(Config{
		Store: store, Log: slog.New(slog.DiscardHandler),
		CheckNeed: func(_ context.Context, in api.ImageNeed) error {
			if in.Machine == "stranger" {
				return api.Refused("no need")
			}
			return nil
		},
		Tool: func(context.Context, io.Reader, io.Writer, ...string) error { <-release; return nil },
	}), ref.String()
}

func TestAnImageIsGivenOnlyToFourThatNeedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		x, name := giver(t, release)
		give := func(to registry.MachineID) error {
			return x.Give(t.Context(), to, api.ImageLayers{Image: name}, func() io.Writer { return io.Discard })
		}
		offer, err := x.Offer(t.Context(), "stranger", name)
		if given := give("stranger"); err == nil || offer.Description != nil || given == nil {
			t.Errorf("a machine without need gets the offer %v, %v, and the parcel with %v", offer, err, given)
		}
		var takers sync.WaitGroup
		for i := range api.ImageTakersMax {
			takers.Go(func() {
				if err := give(registry.MachineID(fmt.Sprint(i))); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		if err := give("fifth"); api.IDOf(err) != api.IDOf(errBusy()) {
			t.Errorf("the fifth gets %v", err)
		}
		close(release)
		if takers.Wait(); give("fifth") != nil {
			t.Error("the slots stay taken")
		}
	})
}
