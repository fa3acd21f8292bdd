package service

import (
	"context"
	"io"
)

// RuleKeeper declares a service that keeps some rules in nftables, and has no other privilege. clusterd
// installs it on demand. section is that of its trigger, such as [Path].
func RuleKeeper(name, description string, t Trigger, section string,
	run func(context.Context, io.Writer) error) Service {
	head := "[Unit]\nDescription=" + description + "\n" +
		"DefaultDependencies=no\nIgnoreOnIsolate=yes\nStartLimitIntervalSec=0\n"
	return Service{Name: name, Run: run, OnDemand: true, Trigger: t, TriggerUnit: head + "\n" + section, Unit: head + `CollectMode=inactive-or-failed

[Service]
ExecStart=` + RunCommand + `
Restart=on-failure
RestartSec=1
CapabilityBoundingSet=CAP_NET_ADMIN
NoNewPrivileges=yes
RestrictAddressFamilies=AF_UNIX AF_NETLINK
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
