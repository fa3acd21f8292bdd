package images

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/run"
)

// lookUp asks an image registry what a tag stands for now. This machine asks first, with the cluster's
// login. If it fails, others ask, since they may have logins, mirrors or processors that it lacks.
func (h handlers) lookUp(r *handler.Request, in api.ImageTag) (*api.ImageTag, error) {
	ref, err := readTag(r.Caller, in)
	if err != nil {
		return nil, err
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	if in.Digest = ""; p.Images.Pushed(in.Set, in.Name) != nil {
		return &in, nil
	}
	login, err := secrets.Login(p, h.authority, ref.Registry)
	if err != nil {
		return nil, err
	}
	found, err := h.askVolumes(r.Context(), p, h.Machine, calls.LocalImageQuery{Image: ref.String(), Login: login})
	if err == nil && found.Digest == "" && len(found.Architectures) > 0 {
		err = api.Conflict("%s has no variant for the machines that were asked; it is made for %s",
			in.Name, strings.Join(found.Architectures, ", "))
	}
	if err == nil {
		in.Digest = found.Digest
	} else if in.Digest = h.lookUpElsewhere(r.Context(), p, ref); in.Digest == "" {
		return nil, api.Conflict("%v", err)
	}
	return &in, nil
}

// lookUpElsewhere returns the first digest that another machine finds; empty if none does.
func (h handlers) lookUpElsewhere(ctx context.Context, p *status.Snapshot, ref run.Image) (digest string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var asked []registry.MachineID
	answers := make(chan string)
	for _, m := range others(p, images.Spread{Have: images.MachinesWith(p, ref)}) {
		if len(asked) == othersMax {
			break
		}
		if m == h.Machine || slices.Contains(asked, m) || !p.Machine(m).Reachable() {
			continue
		}
		if client, err := h.Peer(p, m); err == nil {
			asked = append(asked, m)
			go func() {
				// the caller has an error to report
				found, _ := rpc.Do(ctx, client, calls.LocalImageVolumesCall, calls.LocalImageQuery{Image: ref.String()})
				answers <- found.Digest
			}()
		}
	}
	for range asked {
		if digest = cmp.Or(digest, <-answers); digest != "" {
			cancel()
		}
	}
	return digest
}

// recordTag takes the caller's word for the digest: it could also push any image under that name.
func (h handlers) recordTag(r *handler.Request, in api.ImageTag) error {
	ref, err := readTag(r.Caller, in)
	if err != nil {
		return err
	}
	if ref.Digest != "" || run.CheckDigest(in.Digest) != nil {
		return api.BadRequest("image %s: give a name without a digest, and the digest beside it", ref.Familiar())
	}
	r.Audit.Add("image", ref.Familiar(), "set", in.Set, "digest", in.Digest)
	return h.add(r.Context(), r.Caller, &registry.Image{Version: registry.RecordVersion, Name: ref.String(), Digest: in.Digest, Set: in.Set,
		Who: r.Caller.Author(), KeepMs: api.ImageTagKeep.Milliseconds()})
}

func readTag(caller control.Caller, in api.ImageTag) (run.Image, error) {
	if in.Set == "" || len(in.Set) > api.SetNameMax || api.CheckSetName(in.Set) != nil {
		return run.Image{}, api.BadRequest("a tag is pulled for an application; give the name of one")
	}
	if !caller.Sees(in.Set) {
		return run.Image{}, api.Refused("refused to %s: that application is not one of its own", caller)
	}
	return parse(in.Name)
}
