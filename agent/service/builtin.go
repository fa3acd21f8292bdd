package service

import "github.com/clusterd/clusterd/agent/runtime/outputpipe"

// Builtin returns the services that have a program or a command of their own, in the order
// in which an upgrade restarts them. They are declared here, not beside their code, so that
// reading the list links none of it.
func Builtin() []Service {
	return []Service{Output(), Health(), Proxy(), Names(), Resolved(), Ingress(), Daemon(), Firewall()}
}

// Daemon is clusterd itself. Its unit is in cmd/clusterd.
func Daemon() Service { return Service{Name: "clusterd"} }

// Names is the name server. Its units are in cmd/clusterd.
func Names() Service { return Service{Name: "clusterd-names", Trigger: Socket} }

// Resolved registers the cluster's domain with systemd-resolved, after each start of either. The
// name server's socket can't: it needs D-Bus, which at a boot waits for all sockets.
func Resolved() Service {
	const head = "[Unit]\nDescription=The cluster's domain in systemd-resolved\nStartLimitIntervalSec=0\n"
	return Service{Name: "clusterd-resolved", Trigger: Path, TriggerUnit: head + `DefaultDependencies=no
IgnoreOnIsolate=yes

[Path]
PathChanged=/run/systemd/resolve/io.systemd.Resolve
`, Unit: head + `After=systemd-resolved.service clusterd-names.socket dbus.service
Before=clusterd.service

[Service]
Type=oneshot
# A call by D-Bus would start it.
ExecCondition=systemctl --quiet is-active systemd-resolved.service
ExecStart=@PROGRAM@ names --resolved
TimeoutStartSec=15
Restart=on-failure
RestartSec=5
`}
}

// Output reads what containers print. The socket holds what one reader leaves to the next,
// so it refuses to stop. The service stops after all others, as journald does.
func Output() Service {
	return Service{Name: "nsrun-output", KeepOnRemoval: true, Trigger: Socket, TriggerUnit: `[Unit]
Description=Letters for the reader of containers' output
DefaultDependencies=no
IgnoreOnIsolate=yes
RefuseManualStop=yes

[Socket]
ListenDatagram=` + outputpipe.Socket + `
FileDescriptorName=` + outputpipe.SocketName + `
SocketMode=0600
DirectoryMode=0700
`, Unit: `[Unit]
Description=Reader of containers' output
DefaultDependencies=no
IgnoreOnIsolate=yes
Wants=nsrun-output.socket
After=nsrun-output.socket systemd-journald.socket
StartLimitIntervalSec=0

[Service]
Type=notify
ExecStart=@PROGRAM@
Restart=always
RestartSec=100ms
FileDescriptorStoreMax=65536
LimitNOFILE=1048576
OOMScoreAdjust=-900
CapabilityBoundingSet=CAP_SYS_ADMIN CAP_SETUID CAP_SETGID CAP_KILL CAP_DAC_OVERRIDE
NoNewPrivileges=yes
PrivateNetwork=yes
ProtectSystem=strict
ProtectHome=read-only
RestrictAddressFamilies=AF_UNIX
`}
}

// Health runs the health checks of containers. A check's process is created in its
// container, within that container's limits.
func Health() Service {
	return Service{Name: "nsrun-health", KeepOnRemoval: true, Unit: `[Unit]
Description=Health checks of containers
IgnoreOnIsolate=yes
StartLimitIntervalSec=0

[Service]
ExecStart=@PROGRAM@ healthcheck serve
Restart=always
RestartSec=1
OOMScoreAdjust=-900
LimitNOFILE=65536
PrivateNetwork=yes
`}
}

// Proxy serves published ports to IPv6 callers. It needs root's files, and none of root's
// other rights.
func Proxy() Service {
	s := whileExists("nsrun-proxy", "Published ports for callers by IPv6", "@PROGRAM@ proxy --run=@RUNDIR@", `RestartSec=50ms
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
`)
	s.KeepOnRemoval = true
	return s
}

// Firewall restores the containers' rules after a firewall reload.
func Firewall() Service {
	s := whileExists("nsrun-firewall", "Containers' rules after a firewall reload", "@PROGRAM@ watch --run=@RUNDIR@", `RestartSec=200ms
OOMScoreAdjust=-900
CapabilityBoundingSet=CAP_NET_ADMIN
NoNewPrivileges=yes
RestrictAddressFamilies=AF_NETLINK AF_UNIX
ProtectSystem=full
ProtectHome=read-only
`)
	s.Upgrade = "nsrun-network setup --run /run/nsrun"
	return s
}

// whileExists declares a service that runs command while [Options].File exists; settings
// are further lines of its section Service. Without default dependencies its units outlast all
// containers at a shutdown, and the path unit is still there after a soft reboot.
func whileExists(name, description, command, settings string) Service {
	head := "[Unit]\nDescription=" + description + "\nDefaultDependencies=no\nIgnoreOnIsolate=yes\nStartLimitIntervalSec=0\n\n"
	return Service{
		Name: name, Unit: head + "[Service]\nExecStart=" + command + "\nRestart=on-failure\n" + settings,
		Trigger: Path, TriggerUnit: head + "[Path]\nPathExists=@FILE@\n",
	}
}
