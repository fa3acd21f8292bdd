package backends

import (
	"context"
	"io"
	"path/filepath"
	"strconv"

	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/service"
	calls "github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
)

// SenderService declares clusterd-to-backends.service. Every machine has its socket, so that none
// lacks it when it becomes an ingress machine. Only root and the proxy can reach its directory.
func SenderService() service.Service {
	sender := Sender{PKI: pki.Dir{Path: ingress.PKILink}, Port: calls.BackendsPort, Directory: SystemDirectory}
	socket := filepath.Join(ingress.RelayDir, ingress.BackendsSocket)
	return declare("clusterd-to-backends", "Encrypted calls of the ingress to other machines",
		socket, service.ProxySocket, sender)
}

// ReceiverService declares clusterd-backends.service. A machine opens its port once the ingress
// is enabled, so that a firewall in its way is known before a unit needs it.
func ReceiverService() service.Service {
	receiver := Receiver{PKI: pki.Dir{Path: ingress.PKILink}, Directory: SystemDirectory}
	s := declare("clusterd-backends", "Encrypted calls of the ingress to units of this machine",
		strconv.Itoa(calls.BackendsPort), "BindIPv6Only=both\n", receiver)
	s.OnDemand = true
	return s
}

// declare makes a relay that ends no connection at an upgrade.
func declare(name, description, listen, socketLines string, c carrier) service.Service {
	s := service.Relay{
		Name:         name,
		Description:  description,
		Listen:       listen,
		SocketLines:  socketLines + "Backlog=65535\n",
		ServiceLines: "ExecReload=sh -c 'kill -HUP $$MAINPID'\nNotifyAccess=main\nLimitNOFILE=524288\n",
		Run:          func(ctx context.Context, log io.Writer) error { return serve(ctx, name, c, log) },
	}.Service()
	s.Upgrade = service.Reload
	return s
}
