package cgroup

import (
	"strings"
	"testing"
)

func TestApart(t *testing.T) {
	const own = "2:pids:/user\n1:name=systemd:/user\n0::/user\n"
	for _, row := range []struct{ name, its, v2, v1 string }{
		{"the same", own, "", ""},
		{"a unit's", "2:pids:/web\n1:name=systemd:/web\n0::/web\n", "/u/web", "/sys/fs/cgroup/pids/web /sys/fs/cgroup/systemd/web"},
		{"one differs", "2:pids:/user\n1:name=systemd:/web\n0::/user\n", "", "/sys/fs/cgroup/systemd/web"},
		{"controllers together", "3:cpu,cpuacct:/web\n0::/user\n", "", "/sys/fs/cgroup/cpu,cpuacct/web"},
		{"out of sight", "2:pids:/../web\n0::/../../web\n", "", ""},
		{"gone", "0::/web (deleted)\n", "", ""},
		{"a colon in a name", "0::/a:b.service\n", "/u/a:b.service", ""},
	} {
		v2, v1 := Apart(own, row.its, "/u")
		if v2 != row.v2 || strings.Join(v1, " ") != row.v1 {
			t.Errorf("%s: %q and %q, want %q and %q", row.name, v2, v1, row.v2, row.v1)
		}
	}
}

func TestOOMFile(t *testing.T) {
	for groups, want := range map[string]string{
		"0::/system.slice/io.service\n":                                    Root + "/system.slice/io.service/memory.events",
		"0::/system.slice/_io.service/init.scope\n":                        Root + "/system.slice/_io.service/memory.events",
		"4:memory:/system.slice/io.service\n0::/system.slice/io.service\n": Root + "/memory/system.slice/io.service/memory.oom_control",
		"4:memory:/system.slice\n0::/system.slice/io.service\n":            "",
		"0::/system.slice/audio.service\n":                                 "",
	} {
		if got := oomFile(groups, "io.service"); got != want {
			t.Errorf("%q: got %q, want %q", groups, got, want)
		}
	}
}
