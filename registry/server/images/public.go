package images

import (
	"cmp"
	"context"
	"errors"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/status"
)

// PublicAsker finds out whether an image can be pulled without a login.
type PublicAsker struct {
	Here   registry.MachineID
	Store  Store // nil: this machine runs no units
	Remote *control.Remote
}

// publicAskersMax is how many other machines are asked.
const publicAskersMax = 2

// IsPublic asks from this machine. If that gets no answer, other machines ask, since they may have a
// mirror or a route that it lacks. With an error, the answer is not known.
func (a PublicAsker) IsPublic(ctx context.Context, p *status.Snapshot, image string) (bool, error) {
	var failure error
	if a.Store != nil {
		access, err := a.Store.Access(ctx, image)
		if err == nil {
			return access.Public, nil
		}
		failure = err
	}
	asked := 0
	for _, m := range others(p, images.Spread{}) {
		if asked == publicAskersMax || ctx.Err() != nil {
			break
		}
		if m == a.Here || !p.Machine(m).Reachable() || !sharesFor(p, m, images.NeedsPushed) {
			continue
		}
		asked++
		var access calls.ImageAccess
		client, err := a.Remote.Peer(p, m)
		if err == nil {
			access, err = rpc.Do(ctx, client, calls.LocalImageAccessCall, api.ImageName{Image: image})
		}
		if err == nil {
			return access.Public, nil
		}
		failure = cmp.Or(failure, err)
	}
	return false, cmp.Or(failure, errors.New("no machine can ask its image registry"))
}
