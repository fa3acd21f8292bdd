package service

// IngressProgram is the name of the program that [Options].Program must name for [Ingress].
const IngressProgram = "clusterd-ingress"

// Ingress is the proxy of the ingress. clusterd installs it only on ingress machines, once the
// relay's directory exists. The paths are those of package agent/ingress.
//
// A port without an address means IPv4 and IPv6, or IPv4 where the kernel has nothing else. The
// socket pulls the service in, which needs routes and certificates before the first request.
// If a shutdown stops the service at all, to unmount /var, Before= lets it outlast the units.
//
// systemd 257 gives a dynamic user's directories to nobody, and maps them, unless they have other
// owners than root or nobody. chgrp makes it give the runtime directory to the user itself. It goes
// through the root of process 1, since in its own mounts the directory is mapped already.
//
// Its one capability is for TCP routes with ports below 1024.
func Ingress() Service {
	const head = "[Unit]\nDescription=Ingress of this machine\nDefaultDependencies=no\nIgnoreOnIsolate=yes\nStartLimitIntervalSec=0\n"
	return Service{Name: IngressProgram, Upgrade: Reload, Trigger: Socket, TriggerUnit: head + `Wants=clusterd-ingress.service

[Socket]
` + publicListeners + `ListenStream=/run/clusterd-ingress.sock
BindIPv6Only=both
Backlog=65535
SocketMode=0600
RemoveOnStop=yes
TriggerLimitIntervalSec=0
`, Unit: head + `Requires=clusterd-ingress.socket
After=clusterd-ingress.socket systemd-journald.socket
Before=basic.target
CollectMode=inactive-or-failed

[Service]
Type=notify
ExecStartPre=-+chgrp 1 /proc/1/root/run/clusterd-ingress/
ExecStart=@PROGRAM@ serve
ExecReload=+@PROGRAM@ reload
Restart=always
RestartSec=100ms
TimeoutStopSec=10
LimitNOFILE=524288
OOMScoreAdjust=-500
` + CarrierWeight + `
LogRateLimitIntervalSec=30s
LogRateLimitBurst=60000
DynamicUser=yes
StateDirectory=clusterd-ingress
StateDirectoryMode=0700
RuntimeDirectory=clusterd-ingress
RuntimeDirectoryMode=0700
RuntimeDirectoryPreserve=yes
BindReadOnlyPaths=/run/clusterd/ingress/relay:/run/clusterd-relay
UMask=0077
CapabilityBoundingSet=CAP_NET_BIND_SERVICE
AmbientCapabilities=CAP_NET_BIND_SERVICE
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6
RestrictNamespaces=yes
RestrictRealtime=yes
LockPersonality=yes
MemoryDenyWriteExecute=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallFilter=~@privileged
SystemCallErrorNumber=EPERM
PrivateDevices=yes
ProtectHome=yes
ProtectProc=invisible
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
`}
}
