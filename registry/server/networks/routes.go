package networks

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit"
)

// networksMax bounds how many networks one call may follow, and nameMax how long each name is.
const (
	networksMax = 10_000
	nameMax     = 255
)

type handlers struct {
	*control.Env
	remote    *control.Remote
	directory *Directory
	probe     Prober
}

// Routes are the calls for overlay networks. probe is nil on a machine that runs no units.
func Routes(seen *control.Env, remote *control.Remote, d *Directory, probe Prober) []handler.Route {
	h := handlers{seen, remote, d, probe}
	return []handler.Route{
		handler.Stream(overlay.FollowCall, h.follow),
		handler.Status(seen, overlay.ListCall, h.list),
		handler.StatusQuery(seen, overlay.ProblemsCall, h.allProblems),
		handler.JSON(overlay.CheckCall, h.check),
		handler.JSON(overlay.LocalCheckCall, h.localCheck),
	}
}

func (h handlers) follow(r *handler.Request, request overlay.FollowRequest) error {
	switch {
	case len(request.Networks) == 0 || len(request.Networks) > networksMax:
		return api.BadRequest("follow networks: %d are given; ask for 1 to %d", len(request.Networks), networksMax)
	case slices.ContainsFunc(request.Networks, func(n unit.Network) bool { return len(n) > nameMax }):
		return api.BadRequest("follow networks: a name has at most %d characters", nameMax)
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	f := h.directory.follow(registry.MachineID(r.Caller.ID.Name), p.View.Revision(), request.Networks)
	defer h.directory.leave(f)
	feed.Serve(r, h.Heartbeat, f.wake, func() ([][]byte, error) { return h.directory.news(f) })
	return nil
}
