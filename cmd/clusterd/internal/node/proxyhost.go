package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/ingress/installer"
	"github.com/clusterd/clusterd/agent/ingress/relay"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/agent/service/backends"
	"github.com/clusterd/clusterd/agent/service/confirmrelay"
	"github.com/clusterd/clusterd/agent/service/divert"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry"
	calls "github.com/clusterd/clusterd/registry/ingress"
)

// proxyHost sets this machine up for the ingress: the proxy's service, the ports of TCP routes, and the
// service that receives the connections of other machines' proxies.
type proxyHost struct {
	dataDir      string
	portsChanged func() // is called when this machine may need other open ports
	log          *slog.Logger

	tcpRoutes divert.Controller
}

// watch inspects the proxy until ctx ends, and keeps the ports of TCP routes as the proxy reports them.
func (h *proxyHost) watch(ctx context.Context, proxyInstaller *installer.Installer, faultsChanged func()) {
	local := ingress.Local()
	defer local.Proxy.Close()
	var logged string
	inspect := func(ctx context.Context) calls.Proxy {
		proxy := local.Inspect(ctx)
		if proxy.Fault() != "" { // a proxy that restarts keeps its ports
			return proxy
		}
		isNews, err := h.tcpRoutes.Follow(proxy.Status.TCP)
		if isNews {
			h.portsChanged()
		}
		if err != nil && err.Error() != logged {
			logged = err.Error()
			h.log.Warn("the ports of TCP routes are not in their desired state; clusterd keeps trying", "error", err)
		}
		return proxy
	}
	proxyInstaller.WatchProxy(ctx, inspect, faultsChanged)
}

func (h *proxyHost) remove() error {
	if err := service.Ingress().Remove(); err != nil {
		return err
	}
	_, err := h.tcpRoutes.Follow(calls.TCPPorts{})
	return err
}

func (h *proxyHost) install(ports registry.IngressPorts) error {
	self, err := os.Executable()
	if err == nil {
		err = h.prepareIngressDir()
	}
	if err == nil {
		err = h.tcpRoutes.TellProxy()
	}
	if err != nil {
		return err
	}
	program := filepath.Join(filepath.Dir(self), service.IngressProgram)
	return service.EnsureIngress(service.Options{Program: program}, ports)
}

func (h *proxyHost) prepareIngressDir() error {
	if err := relay.MakeDir(ingress.RelayDir); err != nil {
		return err
	}
	return confirmrelay.LinkPKI(ingress.PKILink, identity.PKI(h.dataDir))
}

func (h *proxyHost) setCallers(settings *registry.Ingress) error {
	if !hostsServices() {
		return nil
	}
	h.tcpRoutes.SetSettings(settings)
	defer h.portsChanged()
	return errors.Join(h.installReceiver(), backends.SystemDirectory.SetCallers(settings))
}

func (h *proxyHost) installReceiver() error {
	if err := h.prepareIngressDir(); err != nil {
		return err
	}
	return backends.ReceiverService().Ensure(service.Options{})
}
