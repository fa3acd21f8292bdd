package images

import (
	"context"
	"io"
	"net/http"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/run"
)

// Store is this machine's images.
type Store interface {
	// Offer answers another machine, if that needs the image.
	Offer(ctx context.Context, to registry.MachineID, image string) (api.ImageOffer, error)
	// Give calls begin, and writes a parcel to its result, unless it refuses.
	Give(ctx context.Context, to registry.MachineID, in api.ImageLayers, begin func() io.Writer) error
	Lacking(layers []string) ([]string, error)
	Volumes(ctx context.Context, in calls.LocalImageQuery) (api.ImageVolumes, error)
	Access(ctx context.Context, image string) (calls.ImageAccess, error)
	TryLogin(ctx context.Context, host, login string) error
	Receive(ctx context.Context, in calls.ImageDelivery, parcel io.Reader) error
	Discard(ctx context.Context, images []string) error
}

type handlers struct {
	*control.Env
	*control.Writer
	*control.Remote
	authority *pki.Authority
	spreads   *spreads
}

// Routes are the calls of control machines. seen is what the caller sees of the cluster e.
func Routes(e, seen *control.Env, w *control.Writer, remote *control.Remote, authority *pki.Authority) []handler.Route {
	h := handlers{e, w, remote, authority, &spreads{}}
	return []handler.Route{
		handler.Status(seen, rpc.Of(api.ImagesCall), func(p *status.Snapshot, _ *http.Request) (*api.Images, error) {
			return &api.Images{Images: images.List(p), Stale: p.Stale, Architecture: images.Architecture(e.Cached().View)}, nil
		}),
		handler.StatusQuery(seen, rpc.Of(api.ScarceImagesCall), func(p *status.Snapshot) (*api.Images, error) {
			return &api.Images{Images: images.Scarce(p), Stale: p.Stale}, nil
		}),
		handler.JSON(rpc.Of(api.PlanImagePushCall), h.planPush),
		handler.Stream(rpc.Of(api.PushImageCall), h.push),
		handler.JSON(rpc.Of(api.PullImageCall), h.pullAhead),
		handler.JSON(rpc.Of(api.RemoveImageCall), h.remove),
		handler.JSON(rpc.Of(api.ImageVolumesCall), h.volumes),
		handler.JSON(rpc.Of(api.LookUpTagCall), h.lookUp),
		handler.Action(rpc.Of(api.RecordTagCall), h.recordTag),
		handler.JSON(calls.ImageSourcesCall, h.sources),
		handler.Action(calls.ImageNeedCall, h.checkNeed),
		handler.JSON(calls.RankImagesCall, h.rank),
		handler.Action(calls.EvictImagesCall, h.evict),
	}
}

func parse(name string) (run.Image, error) {
	ref, err := run.ParseImage(name)
	if err != nil {
		return ref, api.BadRequest("image %q: %v", name, err)
	}
	return ref, nil
}

func callerOf(r *handler.Request) registry.MachineID { return registry.MachineID(r.Caller.ID.Name) }
