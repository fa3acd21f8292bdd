package service

import (
	"context"
	"io"
)

// Relay describes a service that carries the ingress's calls between machines. It reads the machine's
// certificate, which the proxy may not, and has no other privilege.
type Relay struct {
	Name, Description string
	Listen            string // the value of ListenStream=
	// SocketLines and ServiceLines are further settings of the two units. Each line ends with a newline.
	SocketLines, ServiceLines string
	Run                       func(ctx context.Context, log io.Writer) error
}

// ProxySocket are the SocketLines of a relay whose directory only root and the proxy can reach.
const ProxySocket = "SocketMode=0666\nDirectoryMode=0700\nRemoveOnStop=yes\n"

// Service declares the relay. Like the proxy, it outlasts the units at a shutdown. Its units stop
// for good if the installed clusterd doesn't list it.
//
// A change of these texts restarts the relay at the upgrade, which ends the connections through it.
func (r Relay) Service() Service {
	head := "[Unit]\nDescription=" + r.Description + "\n" +
		"DefaultDependencies=no\nIgnoreOnIsolate=yes\nStartLimitIntervalSec=0\n"
	return Service{Name: r.Name, Run: r.Run, Trigger: Socket, TriggerUnit: head + `
[Socket]
ListenStream=` + r.Listen + `
` + r.SocketLines + `TriggerLimitIntervalSec=0
`, Unit: head + `CollectMode=inactive-or-failed

[Service]
ExecStart=` + RunCommand + `
` + r.ServiceLines + `ExecStopPost=-+sh -c '[ "$$SERVICE_RESULT" != exit-code ] || @PROGRAM@ service list | grep -q ^%n || { rm -f /run/systemd/system/%N.known; systemctl --no-block stop %N.socket %n; }'
Restart=on-failure
RestartSec=100ms
TimeoutStopSec=5
OOMScoreAdjust=-500
` + CarrierWeight + `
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
