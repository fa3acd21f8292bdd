package images

import (
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/status"
)

func (h handlers) volumes(r *handler.Request, in api.ImageQuery) (*api.ImageVolumes, error) {
	if !r.Caller.Sees(in.Set) {
		return nil, api.Refused("refused to %s: that application is not one of its own", r.Caller)
	}
	p, err := h.Fresh(r.Context()) // a push may have just ended
	if err != nil {
		return nil, err
	}
	return h.readVolumes(r.Context(), p, in)
}

// Reader returns the answer to [api.ImageVolumesCall] as a function, for the server's own checks.
func Reader(
	e *control.Env, remote *control.Remote, authority *pki.Authority,
) func(context.Context, *status.Snapshot, api.ImageQuery) (*api.ImageVolumes, error) {
	return handlers{Env: e, Remote: remote, authority: authority}.readVolumes
}

// readVolumes asks the machines that run or keep an image, then its image registry, and last the
// machines that may have it from earlier. This machine's copy of a digest comes before the image
// registry: both have the same answer, and asking that takes four processes and a request.
func (h handlers) readVolumes(ctx context.Context, p *status.Snapshot, in api.ImageQuery) (*api.ImageVolumes, error) {
	ref, err := parse(in.Image)
	if err != nil {
		return nil, err
	}
	if pushed := p.Images.Pushed(in.Set, in.Image); pushed != nil {
		ref.Tag, ref.Digest, in.Offline = "", pushed.Digest, true
	} else if pulled := p.Images.PulledTag(in.Set, in.Image); pulled != nil {
		ref.Tag, ref.Digest = "", pulled.Digest
	}
	answers := func(m registry.MachineID) bool {
		return p.Machine(m).Reachable() && sharesFor(p, m, images.NeedsPushed)
	}
	if found := h.storedVolumes(ctx, p, images.SpreadOf(p, ref, answers).Have, ref.String()); found != nil {
		return found, nil
	}
	if ref.Digest != "" && answers(h.Machine) {
		own := h.storedVolumes(ctx, p, []registry.MachineID{h.Machine}, ref.String())
		if own != nil && len(own.Architectures) > 0 { // a copy from an archive may not know them
			return own, nil
		}
	}
	all := slices.DeleteFunc(others(p, images.Spread{}), func(m registry.MachineID) bool { return !answers(m) })
	var failure error = api.NotFound("no machine that was asked has %s", ref.Familiar())
	if !in.Offline && len(all) > 0 {
		m, query := all[0], calls.LocalImageQuery{Image: ref.String()}
		if slices.Contains(all, h.Machine) { // no other machine gets a login before it needs the image
			m = h.Machine
			if query.Login, err = secrets.Login(p, h.authority, ref.Registry); err != nil {
				return nil, err
			}
		}
		found, err := h.askVolumes(ctx, p, m, query)
		if err == nil {
			return found, nil
		}
		failure = api.Conflict("%v", err)
	}
	if found := h.storedVolumes(ctx, p, all, ref.String()); found != nil {
		return found, nil
	}
	return nil, failure
}

// storedWait is how long a machine may take to read its copy of an image.
const storedWait = 3 * time.Second

// storedVolumes returns the answer of the first machine that has the image; nil if none has.
func (h handlers) storedVolumes(ctx context.Context, p *status.Snapshot, machines []registry.MachineID, image string) *api.ImageVolumes {
	for _, m := range machines[:min(len(machines), othersMax)] {
		asking, cancel := context.WithTimeout(ctx, storedWait)
		found, err := h.askVolumes(asking, p, m, calls.LocalImageQuery{Image: image, Offline: true})
		cancel()
		if err == nil {
			return found
		}
	}
	return nil
}

func (h handlers) askVolumes(ctx context.Context, p *status.Snapshot, m registry.MachineID, query calls.LocalImageQuery) (*api.ImageVolumes, error) {
	client, err := h.Peer(p, m)
	if err != nil {
		return nil, err
	}
	found, err := rpc.Do(ctx, client, calls.LocalImageVolumesCall, query)
	found.MachineArchitectures = images.Architectures(p.View)
	return &found, err
}
