package main

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/runtime"
)

// FuzzRunArguments makes plans of whatever is said to run: none panics, and
// none has a mount of the user's over what a container's safety depends on.
func FuzzRunArguments(f *testing.F) {
	for _, line := range []string{
		"--rootfs\x00/r\x00-it\x00-p\x0080:80\x00-v\x00/a:/b:ro\x00sh",
		"--rootfs=/r\x00--mount\x00type=tmpfs,dst=/x,tmpfs-size=1m\x00--tmpfs\x00/y:size=1m\x00-m\x0064m\x00--cpus=1.5\x00a",
		"--rootfs=/r\x00-v\x00/a:/proc/../proc/sys\x00--mount\x00type=bind,src=/x,dst=/sys/../dev\x00a",
		"--rootfs=/r\x00--ulimit\x00nofile=1:2\x00--sysctl\x00net.a=1\x00--add-host\x00a:1.2.3.4\x00--cap-add\x00all\x00--security-opt\x00seccomp=unconfined\x00-u\x001:2\x00a",
	} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		o := &runOptions{}
		rest, err := parseRun(o, strings.Split(line, "\x00"))
		if err != nil {
			return
		}
		o.spec.ID = strings.Repeat("0123456789abcdef", 4)
		if err := o.check(); err != nil {
			return
		}
		_ = o.parseMounts()
		o.spec.Argv = rest
		if o.spec.Name == "" {
			o.spec.Name = "fuzz"
		}
		plan, err := runtime.Make(o.spec, runtime.Host{Root: true})
		if err != nil {
			return
		}
		if text := plan.String(); text == "" {
			t.Fatalf("%q: a plan without steps", line)
		}
		for _, v := range o.spec.Volumes {
			clean := path.Clean(v.Target)
			if !path.IsAbs(v.Target) || slices.Contains([]string{"/", "/dev", "/proc", "/sys"}, clean) || strings.HasPrefix(clean, "/proc/") || strings.HasPrefix(clean, "/sys/") {
				t.Fatalf("%q: a volume at %s", line, v.Target)
			}
		}
	})
}
