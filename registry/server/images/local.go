package images

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// takerStallMax ends a transfer to a machine that doesn't read, and would keep others waiting.
const takerStallMax = time.Minute

// LocalRoutes are the calls that each machine answers. store is nil if it runs no units.
func LocalRoutes(store Store) []handler.Route {
	routes := []handler.Route{
		handler.JSON(calls.LocalImageOfferCall, func(r *handler.Request, in api.ImageName) (*api.ImageOffer, error) {
			offer, err := store.Offer(r.Context(), callerOf(r), in.Image)
			return &offer, err
		}),
		handler.Stream(calls.LocalImageParcelCall, func(r *handler.Request, in api.ImageLayers) error {
			ctx, cancel := r.StreamContext()
			defer cancel()
			var out *handler.Output
			err := store.Give(ctx, callerOf(r), in, func() io.Writer {
				out = r.Open()
				return stallWriter{out, http.NewResponseController(r.Writer)}
			})
			if out == nil {
				return err
			}
			out.End(0, err)
			return nil
		}),
		handler.JSON(calls.LocalLackingLayersCall, func(_ *handler.Request, in api.ImageLayers) (*api.ImageLayers, error) {
			lacks, err := store.Lacking(in.Layers)
			return &api.ImageLayers{Layers: lacks}, err
		}),
		handler.JSON(calls.LocalImageVolumesCall, func(r *handler.Request, in calls.LocalImageQuery) (*api.ImageVolumes, error) {
			found, err := store.Volumes(r.Context(), in)
			return &found, err
		}),
		handler.JSON(calls.LocalImageAccessCall, func(r *handler.Request, in api.ImageName) (*calls.ImageAccess, error) {
			access, err := store.Access(r.Context(), in.Image)
			return &access, err
		}),
		handler.Action(calls.LocalDiscardImagesCall, func(r *handler.Request, in calls.ImageNames) error {
			return store.Discard(r.Context(), in.Images)
		}),
		handler.Stream(calls.LocalReceiveImageCall, func(r *handler.Request, in calls.ImageDelivery) error {
			return r.ReceiveArchive(func(ctx context.Context, parcel io.Reader) error { return store.Receive(ctx, in, parcel) })
		}),
	}
	for i := range routes {
		if store == nil {
			routes[i].Handle = func(*handler.Request) error { return control.RunsNothing() }
		}
	}
	return routes
}

type stallWriter struct {
	to   io.Writer
	conn *http.ResponseController
}

func (w stallWriter) Write(p []byte) (int, error) {
	_ = w.conn.SetWriteDeadline(time.Now().Add(takerStallMax)) // all our connections have deadlines
	defer w.conn.SetWriteDeadline(time.Time{})
	return w.to.Write(p)
}
