package server

import (
	"io"
	"net/http"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/unit"
)

// TestFollowersLeaveWithTheControlRole: a rotation of the keys or a demotion ends the role, and clusterd runs
// on. A stream that stayed would have heartbeats, but no news any more.
func TestFollowersLeaveWithTheControlRole(t *testing.T) {
	r := newRig(t)
	r.put(registry.IngressKey, &registry.Ingress{})
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	proxy := r.as(pki.Machine, string(machineA))
	ends := map[string]chan error{}
	follow := func(what string) func(*http.Response, error) {
		return func(stream *http.Response, err error) {
			if err != nil {
				t.Fatalf("follow %s: %v", what, err)
			}
			end := make(chan error, 1)
			ends[what] = end
			go func() {
				defer stream.Body.Close()
				_, err := io.Copy(io.Discard, stream.Body)
				end <- err
			}()
		}
	}
	follow("units")(api.WatchCall.Open(r.ctx, r.client, api.WatchRequest{Names: []unit.Name{"web.service"}}))
	follow("names")(api.NamesCall.Open(r.ctx, r.client, api.NamesRequest{Names: []string{"web"}, Follow: true}))
	follow("changes")(rpc.Open(r.ctx, r.client, overview.ChangesCall, api.None{}))
	follow("routes")(rpc.Open(r.ctx, proxy, ingress.FollowCall, api.None{}))
	follow("certificates")(rpc.Open(r.ctx, proxy, ingress.ChangesCall, api.None{}))

	must(t, r.server.SetControl(nil))
	for what, end := range ends {
		t.Run(what, func(t *testing.T) { must(t, within(t, "the end of the stream", end)) })
	}
}
