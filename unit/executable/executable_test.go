package executable

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestOf(t *testing.T) {
	const run = "ExecStart=/opt/app/run;"
	for _, c := range []struct{ name, lines, want string }{
		{"a path", "ExecStart=/var/lib/myapp//run --port 80", "/var/lib/myapp/run"},
		{"a name", "ExecStart=+myapp", "myapp"},
		{"a package's program", "ExecStart=/usr/sbin/nginx", "/usr/sbin/nginx"},
		{"an instance's own", "ExecStart=/opt/%i/run", "/opt/one/run"},
		{"after mkdir", "ExecStartPre=-/bin/mkdir -p /srv/a;" + run, "/opt/app/run"},
		{"its own migration", "ExecStartPre=/opt/app/migrate;" + run, "/opt/app/migrate"},
		{"with a socket and the network", run + "[Unit];Requires=a.socket;Wants=network-online.target", "/opt/app/run"},
		{"only ordered", run + "[Unit];After=postgresql.service", "/opt/app/run"},
		{"in its state", "ExecStart=/var/lib/app/run;StateDirectory=app", "/var/lib/app/run in state"},
		{"in state that stays", "ExecStart=/var/lib/app/run;StateDirectory=app;[X-Cluster];Data=fresh", "/var/lib/app/run"},

		{"the shell", "ExecStart=/bin/sh -c /opt/app/run", ""},
		{"the shell by name", "ExecStart=sh -c true", ""},
		{"a container", "ExecStart=/usr/local/bin/nsrun run busybox", ""},
		{"one that travels", "ExecStart=./shop", ""},
		{"the same as systemd gets it", "ExecStart=/var/lib/clusterd-programs/0123/shop", ""},
		{"one that may be missing", "ExecStart=-/opt/app/run", ""},
		{"installed before the start", "ExecStartPre=/usr/bin/install /srv/run /opt/app/run;" + run, ""},
		{"perhaps installed", "ExecStartPre=-/opt/fetch;" + run, ""},
		{"installed by a condition", "ExecCondition=/opt/fetch;" + run, ""},
		{"installed by another unit", run + "[Unit];Wants=fetch.service", ""},
		{"installed by a peer", run + "[X-Cluster];MachineOf=fetch.service", ""},
		{"mounted", run + "[Unit];RequiresMountsFor=/opt/app", ""},
		{"in its own root", run + "RootDirectory=/srv/root", ""},
		{"bound", run + "BindReadOnlyPaths=/srv/app:/opt/app", ""},
		{"in a home", "ExecStart=%h/run", ""},
		{"below HostPath=", run + "[X-Cluster];HostPath=/opt/app", ""},
		{"global", run + "[X-Cluster];Global=yes", ""},
	} {
		const name = "app@one.service"
		f, err := unit.Parse(name, []byte("[Service]\n"+strings.ReplaceAll(c.lines, ";", "\n")+"\n"))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		o, err := f.Options(name)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		need := Of(f, name, &o)
		got := need.Path
		if need.InState {
			got += " in state"
		}
		if got != c.want {
			t.Errorf("%s: needs %q, want %q", c.name, got, c.want)
		}
	}
}
