package runtime

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/functional/testutil/golden"
)

// TestMakeExec compares plans with what they should say, except for filter and limits.
func TestMakeExec(t *testing.T) {
	web := Joined{Record: Record{
		Name: "web", Details: store.Details{Env: []string{"PATH=/bin", "A=1", "LISTEN_FDS=1", "WATCHDOG_USEC=5", "NOTIFY_SOCKET=/dev/notify"},
			WorkDir: "/srv", User: "app", Groups: []string{"www"}, Caps: 1<<unix.CAP_CHOWN | 1<<unix.CAP_KILL},
	}, Root: true, Namespaces: []string{"mnt", "pid", "user"}}
	for _, row := range []struct {
		name   string
		spec   ExecSpec
		change func(*Joined)
		env    string
		want   []string // lines the plan has
		not    []string // and hasn't
	}{
		{
			name: "the container's own user, directory and environment",
			spec: ExecSpec{Argv: []string{"sh"}}, env: "PATH=/bin A=1",
			want: []string{
				"look up user app, with groups www too, in the root's /etc/passwd and /etc/group",
				"clone a process; it becomes a sealed program in memory, of the steps below",
				"let nobody look into it or trace it", "join the container's namespaces, by its process: mnt pid user",
				"become root of the user namespace", "go to /srv", "bounding set: CHOWN KILL", "become user app", "no new privileges", "start a session",
			},
			not: []string{"open a terminal"},
		},
		{
			name: "others of the flags", spec: ExecSpec{Argv: []string{"sh"}, User: "0", WorkDir: "/", Env: []string{"A=2", "B="}, TTY: true},
			env:  "PATH=/bin A=2 TERM=xterm B=",
			want: []string{"look up user 0, with groups www too, in the root's /etc/passwd and /etc/group", "go to /", "open a terminal of the container's own /dev/pts", "start a session, on the terminal"},
		},
		{
			name: "root inside is root outside", spec: ExecSpec{Argv: []string{"sh"}}, env: "PATH=/bin A=1",
			change: func(j *Joined) { j.Namespaces = []string{"mnt", "pid"} },
			want:   []string{"no user namespace: root inside is root outside", "join the container's namespaces, by its process: mnt pid"},
			not:    []string{"become root of"},
		},
		{
			name: "a unit's cgroup", spec: ExecSpec{Argv: []string{"sh"}}, env: "PATH=/bin A=1",
			change: func(j *Joined) { j.Cgroup = "/sys/fs/cgroup/web.service" },
			want:   []string{"clone a process in cgroup /sys/fs/cgroup/web.service; it"},
		},
		{
			name: "a unit's cgroups", spec: ExecSpec{Argv: []string{"sh"}}, env: "PATH=/bin A=1",
			change: func(j *Joined) { j.MoveTo = []string{"/sys/fs/cgroup/pids/web.service"} },
			want:   []string{"move to cgroup /sys/fs/cgroup/pids/web.service"},
		},
	} {
		j := web
		if row.change != nil {
			row.change(&j)
		}
		p, err := MakeExec(row.spec, j)
		if err != nil {
			t.Errorf("%s: %v", row.name, err)
			continue
		}
		if got := strings.Join(p.Env, " "); got != row.env {
			t.Errorf("%s: environment %q, want %q", row.name, got, row.env)
		}
		for _, line := range row.want {
			if !strings.Contains(p.String(), line) {
				t.Errorf("%s: no %q in\n%s", row.name, line, p)
			}
		}
		for _, line := range row.not {
			if strings.Contains(p.String(), line) {
				t.Errorf("%s: %q in\n%s", row.name, line, p)
			}
		}
		// What counts for safety is the order.
		if !ordered(slices.Concat(p.Parent, p.Join, p.Child), hideMemory{}, moveToCgroup{}, joinNamespaces{}, keepGate{}, enterDir{},
			dropBounding{}, becomeUser{}, keepCaps{}, noNewPrivileges{}, filterCalls{}, forkInto{}) {
			t.Errorf("%s: the steps are in another order:\n%s", row.name, p)
		}
	}
}

// ordered reports whether the kinds of steps that the plan has come in the given order.
func ordered(plan []Step, kinds ...Step) bool {
	var at []int
	for _, kind := range kinds {
		if i := slices.IndexFunc(plan, func(s Step) bool { return reflect.TypeOf(s) == reflect.TypeOf(kind) }); i >= 0 {
			at = append(at, i)
		}
	}
	return slices.IsSorted(at)
}

func TestMakeExecRefuses(t *testing.T) {
	for _, row := range []struct {
		spec ExecSpec
		root bool
		want string
	}{
		{ExecSpec{}, true, "write-one-after-container-name"},
		{ExecSpec{Argv: []string{""}}, true, "write-one-after-container-name-2"},
		{ExecSpec{Argv: []string{"sh"}, WorkDir: "srv"}, true, "must-begin-with-slash --workdir=srv"},
		{ExecSpec{Argv: []string{"sh"}, User: "ann"}, false, "without-root-container-has-one --user=ann --user"},
	} {
		_, err := MakeExec(row.spec, Joined{Root: row.root})
		if !golden.Matches(t, err, row.want) {
			t.Errorf("%+v: %v, want %s", row.spec, err, row.want)
		}
	}
}
