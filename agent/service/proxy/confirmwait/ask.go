package confirmwait

import (
	"context"
	"net"
	"net/http"

	machine "github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
)

// Ask makes one call to a dataset's primary, as [confirm.Ask] does.
type Ask func(context.Context, ingress.Dataset, confirm.Call) (confirm.Result, error)

// Through asks by way of the socket of clusterd-confirm.service.
func Through(socket string) Ask {
	transport := &http.Transport{MaxIdleConnsPerHost: 256, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
	return func(ctx context.Context, d ingress.Dataset, call confirm.Call) (confirm.Result, error) {
		return confirm.Ask(ctx, relayed{transport, d}, call)
	}
}

// relayed tells the service where a call is to go.
type relayed struct {
	socket http.RoundTripper
	to     ingress.Dataset
}

func (r relayed) RoundTrip(call *http.Request) (*http.Response, error) {
	call = call.Clone(call.Context())
	call.URL.Scheme = "http"
	call.Header.Set(machine.PrimaryHeader, string(r.to.Primary))
	call.Header.Set(machine.AddressHeader, r.to.Address)
	return r.socket.RoundTrip(call)
}
