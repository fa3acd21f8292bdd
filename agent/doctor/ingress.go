//go:build linux

package doctor

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	local "github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
)

// proxyAnswerMax is how long the proxy may take to say how it is.
const proxyAnswerMax = 3 * time.Second

// httpsPort is the port that visitors call.
const httpsPort = 443

// proxy checks the ingress, on a machine where clusterd has installed it.
func proxy(ctx context.Context) []Finding {
	if !exists(filepath.Join(service.UnitDir, service.Ingress().ServiceName())) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, proxyAnswerMax)
	defer cancel()
	here := local.Local()
	defer here.Proxy.Close()
	s, err := rpc.Do(ctx, here.Proxy, ingress.StatusCall, api.None{})
	f := Finding{About: "ingress", Grade: Bad}
	switch {
	case err == nil && s.Silent > ingress.SilenceMax:
		f.Grade, f.Is, f.Fix = Doubt, "the proxy hears no control machine, and serves the routes that it last knew", "see systemctl status clusterd"
	case err == nil && here.Ports().IsLocal() && !here.Listening(httpsPort):
		f.Grade = Doubt // rules of a firewall may lead the port elsewhere
		f.Is = "the proxy stands behind a web server, but no program listens on port 443"
		f.Fix = "start that web server, or give the proxy the ports: clusterctl ingress enable --local-ports="
	case err == nil:
		f.Grade, f.Is = Good, "the proxy serves the present routes"
	case api.ExitCode(err) == api.ExitRefused:
		return nil // only root may ask
	default:
		f.Is, f.Fix = "the proxy does not answer", "see journalctl -u 'clusterd-ingress*'"
		ports := here.Ports().Numbers()
		for _, port := range slices.Backward(ports[:]) {
			if !exists(local.ControlSocket) && here.Listening(port) { // otherwise systemd holds it for the proxy
				f.Is, f.Fix = fmt.Sprintf("another program listens on port %d", port), "stop it: ss -ltnp names it"
			}
		}
	}
	return []Finding{f}
}
