package node

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// viewSilenceMax is how long a control machine may be silent before another is asked. It is less
// than a machine's lease, so that a caller hears in time of the instances that died with it.
const viewSilenceMax = api.WatchBeat * 3 / 2

// views follows overlay networks from one control machine after the other.
type views struct {
	d      *daemon
	last   string // the API that was asked last
	failed bool   // and that call ended by itself
}

func (d *daemon) newViews() *views { return &views{d: d} }

// follow is an overlays.Follow. One call is made at a time.
func (v *views) follow(ctx context.Context, networks []unit.Network) iter.Seq2[overlay.View, error] {
	return func(yield func(overlay.View, error) bool) {
		apis := v.d.peers.APIs()
		if len(apis) == 0 {
			yield(overlay.View{}, fmt.Errorf("%w: no control machine is known yet", registry.ErrNoAnswer))
			return
		}
		v.last = nextAPI(apis, v.d.id.HostPort(v.d.APIPort), v.last, v.failed)
		defer func() { v.failed = ctx.Err() == nil }()
		client, err := api.Dial("https://"+v.last, v.d.id.Credentials.ClientTLS(pki.Control))
		if err != nil {
			yield(overlay.View{}, err)
			return
		}
		defer client.Close()
		client.SilenceMax = viewSilenceMax
		overlay.Follow(ctx, client, networks)(yield)
	}
}

// nextAPI chooses a control machine: the last one until it fails, and then the one after it. A
// control machine begins with itself, and the other machines spread evenly.
func nextAPI(apis []string, own, last string, failed bool) string {
	apis = slices.Sorted(slices.Values(apis))
	switch at := slices.Index(apis, last); {
	case at >= 0 && failed:
		return apis[(at+1)%len(apis)]
	case at >= 0:
		return last
	case slices.Contains(apis, own):
		return own
	}
	return apis[rand.N(len(apis))]
}
