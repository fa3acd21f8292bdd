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
	sender := Sender{PKI: pki.Dir{Path: ingress.PKILink}, Port: calls.BackendsPort}
	socket := filepath.Join(ingress.RelayDir, ingress.BackendsSocket)
	return declare("clusterd-to-backends", "Encrypted calls of the ingress to other machines",
		socket+"\nSocketMode=0666\nDirectoryMode=0700\nRemoveOnStop=yes", sender)
}

// ReceiverService declares clusterd-backends.service. A machine opens its port only once it has a
// routed unit that needs it.
func ReceiverService() service.Service {
	receiver := Receiver{PKI: pki.Dir{Path: ingress.PKILink}, Directory: SystemDirectory}
	s := declare("clusterd-backends", "Encrypted calls of the ingress to units of this machine",
		strconv.Itoa(calls.BackendsPort)+"\nBindIPv6Only=both", receiver)
	s.OnDemand = true
	return s
}

// declare makes a service that, like the proxy, outlasts the units at a shutdown, and ends no
// connection at an upgrade. After a downgrade clusterd doesn't know it, and its units retire.
func declare(name, description, listen string, c carrier) service.Service {
	head := "[Unit]\nDescription=" + description + "\n" +
		"DefaultDependencies=no\nIgnoreOnIsolate=yes\nStartLimitIntervalSec=0\n"
	run := func(ctx context.Context, log io.Writer) error { return serve(ctx, name, c, log) }
	return service.Service{Name: name, Run: run, Upgrade: service.Reload, Trigger: service.Socket, TriggerUnit: head + `
[Socket]
ListenStream=` + listen + `
Backlog=65535
TriggerLimitIntervalSec=0
`, Unit: head + `CollectMode=inactive-or-failed

[Service]
ExecStart=` + service.RunCommand + `
ExecReload=sh -c 'kill -HUP $$MAINPID'
ExecStopPost=-+sh -c '[ "$$SERVICE_RESULT" != exit-code ] || @PROGRAM@ service list | grep -q ^%n || { rm -f /run/systemd/system/%N.known; systemctl --no-block stop %N.socket %n; }'
NotifyAccess=main
Restart=on-failure
RestartSec=100ms
TimeoutStopSec=5
OOMScoreAdjust=-500
` + service.CarrierWeight + `
LimitNOFILE=524288
CapabilityBoundingSet=CAP_DAC_READ_SEARCH
NoNewPrivileges=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
MemoryDenyWriteExecute=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM
PrivateDevices=yes
ProtectSystem=strict
ProtectHome=read-only
`}
}
