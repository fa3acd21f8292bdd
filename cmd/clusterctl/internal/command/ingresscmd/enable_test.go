package ingresscmd

import (
	"net/netip"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
)

func TestHasStarted(t *testing.T) {
	floating := ingress.Settings{Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")}}
	serving := []ingress.Machine{{Serving: true}, {Problem: "it gave no answer"}}
	for _, c := range []struct {
		name  string
		state ingress.State
		want  bool
	}{
		{"all that answer serve", ingress.State{Machines: serving}, true},
		{"a proxy starts", ingress.State{Machines: []ingress.Machine{{Serving: true}, {Starting: true}}}, false},
		{"the address has no primary", ingress.State{Machines: serving, Settings: floating}, false},
		{"the address has a primary", ingress.State{Machines: serving, Settings: floating, Holder: api.MachineName{Machine: "1"}}, true},
		{"the provider has not answered", ingress.State{Machines: serving, Settings: floating, Holder: api.MachineName{Machine: "1"}, Unconfirmed: true}, false},
		{"a stale answer from before the change", ingress.State{Stale: time.Second}, false},
	} {
		if got := hasStarted(c.state); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
