package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/runtime"
)

func TestBoot(t *testing.T) {
	for _, row := range []struct {
		program string
		systemd string
		spec    runtime.Spec
		want    string // whether it boots, its stop signal, what is empty in memory
	}{
		{program: "/sbin/init", want: "true SIGRTMIN+3 /run /run/lock /tmp"},
		{program: "/lib/systemd/systemd", want: "true SIGRTMIN+3 /run /run/lock /tmp"},
		{program: "/sbin/init", spec: runtime.Spec{StopSignal: "TERM", Tmpfs: []runtime.Tmpfs{{Target: "/run/"}}, Volumes: []runtime.Volume{{Target: "/tmp"}}}, want: "true TERM /run/ /run/lock"},
		{program: "init", want: "false  "},
		{program: "/usr/bin/tini", want: "false  "},
		{program: "/entry.sh", systemd: "always", want: "true SIGRTMIN+3 /run /run/lock /tmp"},
		{program: "/sbin/init", systemd: "false", want: "false  "},
		{program: "/sbin/init", systemd: "true", want: "true SIGRTMIN+3 /run /run/lock /tmp"},
	} {
		o := runOptions{spec: row.spec, systemd: row.systemd}
		o.spec.Argv = []string{row.program}
		o.prepareInit()
		var targets []string
		for _, t := range o.spec.Tmpfs {
			targets = append(targets, t.Target)
		}
		if got := fmt.Sprintf("%v %s %s", o.spec.Boots, o.spec.StopSignal, strings.Join(targets, " ")); got != row.want {
			t.Errorf("%s: %q, want %q", row.program, got, row.want)
		}
	}
}
