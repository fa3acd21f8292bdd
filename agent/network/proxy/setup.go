package proxy

import (
	"slices"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/service"
)

// The proxy needs root's files, and nothing else of root's rights.
const settings = `RestartSec=50ms
LimitNOFILE=524288
CapabilityBoundingSet=CAP_NET_BIND_SERVICE
NoNewPrivileges=yes
RestrictAddressFamilies=AF_INET AF_INET6
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
MemoryDenyWriteExecute=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service pidfd_open
SystemCallFilter=~@privileged @resources
SystemCallErrorNumber=EPERM
PrivateDevices=yes
PrivateTmp=yes
ProtectSystem=strict
ProtectHome=read-only
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
`

// Want registers the proxy with systemd if a container needs it, for as long as
// the machine runs. run is the directory that d was opened with.
func Want(d *network.Dir, run string, r network.Record) error {
	if !slices.ContainsFunc(r.Ports, func(f network.Forward) bool { return f.IPv6 != "" }) || !network.ServesIPv6() {
		return nil
	}
	return service.Service{
		Name: "nsrun-proxy", Description: "Published ports for callers by IPv6",
		While: d.Proxied(), Arguments: "proxy --run=" + run, Settings: settings,
	}.Register()
}
