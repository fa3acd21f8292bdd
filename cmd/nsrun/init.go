package main

import (
	"cmp"
	"path"
	"slices"

	"github.com/clusterd/clusterd/agent/runtime"
)

// inits are programs that boot a whole system, as podman lists them.
var inits = []string{"/sbin/init", "/usr/sbin/init", "/usr/local/sbin/init", "/lib/systemd/systemd", "/usr/lib/systemd/systemd"}

// prepareInit gives a program that is an init, or is said to become one, what such programs
// want: empty directories for what doesn't outlast a boot, cgroups of its own, and the
// signal by which systemd powers off.
func (o *runOptions) prepareInit() {
	s := &o.spec
	program := ""
	if len(s.Argv) > 0 {
		program = s.SecretEnv.Fill(s.Argv[0])
	}
	isInit := slices.Contains(inits, program) || program == "systemd"
	if o.systemd == "false" || !isInit && o.systemd != "always" {
		return
	}
	s.Boots = true
	s.StopSignal = cmp.Or(s.StopSignal, "SIGRTMIN+3")
	for _, t := range []runtime.Tmpfs{{Target: "/run", Options: "mode=755,exec"}, {Target: "/run/lock", Options: "mode=1777"}, {Target: "/tmp", Options: "mode=1777,exec"}} {
		taken := slices.ContainsFunc(s.Tmpfs, func(other runtime.Tmpfs) bool { return path.Clean(other.Target) == t.Target }) ||
			slices.ContainsFunc(s.Volumes, func(v runtime.Volume) bool { return path.Clean(v.Target) == t.Target })
		if !taken {
			s.Tmpfs = append(s.Tmpfs, t)
		}
	}
}
