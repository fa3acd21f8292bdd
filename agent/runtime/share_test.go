package runtime

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

func TestParseUlimit(t *testing.T) {
	for s, want := range map[string]string{
		"nofile=1024:4096": "nofile=1024:4096", "nofile=1024": "nofile=1024:1024", "memlock=-1:-1": "memlock=unlimited:unlimited",
		"core=0:unlimited": "core=0:unlimited", "nofile=2:1": "pin:soft-above-hard", "nofile=unlimited:1": "pin:unlimited-above-hard",
		"nofile": `pin:no-value ""`, "nofile=": `pin:empty ""`, "nofile=x": `pin:not-a-number "x"`, "frob=1": `pin:not-a-limit "frob"`, "nofile=1:2:3": `pin:three-values "2:3"`,
	} {
		u, err := ParseUlimit(s)
		got := u.String()
		if err != nil {
			got = err.Error()
		}
		if (err != nil) != strings.HasPrefix(want, "pin:") || !golden.Equal(t, got, want) {
			t.Errorf("%s: %s, want %s", s, got, want)
		}
	}
}

// TestSoftFiles: a limit that somebody chose stays, and 1024 counts as not chosen.
func TestSoftFiles(t *testing.T) {
	for _, row := range [][3]uint64{
		{1024, 524288, 524288}, {1024, 1024, 1024}, {1024, 4096, 4096}, {1024, 1 << 30, 1 << 20}, {1024, Unlimited, 1 << 20},
		{512, 4096, 512}, {4096, 524288, 4096}, {1 << 30, 1 << 30, 1 << 30},
	} {
		if got := softFiles(row[0], row[1]); got != row[2] {
			t.Errorf("%d:%d: %d, want %d", row[0], row[1], got, row[2])
		}
	}
}

// TestShared: what is shared with the machine is not made again, and only bound.
func TestShared(t *testing.T) {
	score := 5
	for _, row := range []struct {
		name        string
		spec        func(*Spec)
		has, hasNot string
	}{
		{"memory", func(s *Spec) { s.IPC = IPCHost }, "namespaces: mnt pid uts cgroup net user\n;take /dev/shm\n", "make shm;make mqueue"},
		{"no shared memory at all", func(s *Spec) { s.IPC = IPCNone }, "namespaces: mnt pid ipc uts;make mqueue", "shm"},
		{"the host name", func(s *Spec) { s.HostUTS = true }, "namespaces: mnt pid ipc cgroup net", "set host name"},
		{"cgroups", func(s *Spec) { s.HostCgroupNS = true }, "namespaces: mnt pid ipc uts net;take /sys/fs/cgroup, read-only;mount cgroup on /sys/fs/cgroup", "make cgroup"},
		{"limits", func(s *Spec) { s.Ulimits, s.OOMScore = []Ulimit{{"nofile", 1, 2}}, &score },
			"raise the new process's hard limits if need be: nofile=1:2;oom_score_adj to 5;wait at the gate;bounding set;find;set limits: nofile=1:2;execve", "limit of open files: as nsrun has it"},
		{"another limit than that of open files", func(s *Spec) { s.Ulimits = []Ulimit{{"core", 0, 0}} }, "limit of open files: as nsrun has it;set limits: core=0:0", "oom_score_adj"},
	} {
		s, host := webSpec(), rootHost()
		host.Cgroup2 = true
		row.spec(&s)
		p, err := Make(s, host)
		if err != nil {
			t.Errorf("%s: %v", row.name, err)
			continue
		}
		rest := p.String()
		for _, want := range strings.Split(row.has, ";") {
			_, after, ok := strings.Cut(rest, want)
			if !ok {
				t.Errorf("%s: no %q in\n%s", row.name, want, p)
				break
			}
			rest = after
		}
		for _, bad := range strings.Split(row.hasNot, ";") {
			if strings.Contains(p.String(), bad) {
				t.Errorf("%s: %q is in\n%s", row.name, bad, p)
			}
		}
	}
}
