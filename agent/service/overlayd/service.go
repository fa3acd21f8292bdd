package overlayd

import (
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/agent/service"
)

// outlast keeps a unit running through a shutdown, until all containers have stopped.
const outlast = "DefaultDependencies=no\nIgnoreOnIsolate=yes\nStartLimitIntervalSec=0\n"

// Service declares clusterd-overlay.service.
//
// nsrun-network needs the capabilities other than CAP_NET_ADMIN to enter containers.
func Service() service.Service {
	head := "[Unit]\nDescription=Overlay networks of this machine\n" + outlast
	return service.Service{Name: "clusterd-overlay", Run: Run, Trigger: service.Path, TriggerUnit: head + `
[Path]
PathExistsGlob=` + string(overlay.Networks) + `/*` + suffix + `
`, Unit: head + `CollectMode=inactive-or-failed

[Service]
ExecStart=` + service.RunCommand + `
Restart=on-failure
RestartSec=200ms
TimeoutStopSec=5
OOMScoreAdjust=-900
CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW CAP_SYS_ADMIN CAP_SYS_PTRACE CAP_DAC_OVERRIDE
NoNewPrivileges=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
MemoryDenyWriteExecute=yes
SystemCallArchitectures=native
ProtectSystem=full
ProtectHome=read-only
`}
}
