package machines

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestMachineWithoutDBus uses what runs in transient services on a machine that has no system bus.
//
//test:systemd systemd-run chooses its connection
func TestMachineWithoutDBus(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "nobus", Machines: 1})
	c.Script("m1", `systemctl mask --now dbus.socket dbus.service; rm -rf /run/dbus
		systemctl restart clusterd`)
	c.AwaitAlive()
	c.Ctl("start", "--timeout=60s", c.File("box.container",
		"[Container]\nImage=busybox\nRunInit=yes\nVolume=data:/data\nExec=sleep 100000\n"))
	for _, step := range []struct{ script, want string }{
		{"echo kept | clusterctl exec -i box -- sh -c 'tee /data/file; exit 3' || echo $?", "kept\n3"},
		{"script -qec 'clusterctl exec -it box tty' /dev/null", "/dev/pts/"},
		{"clusterctl volume export data --stop | tar -xO", "kept"},
		{"clusterctl shell m1 -- sh -c 'systemctl daemon-reexec; exit 5' || echo code $?", "code 5"},
		{"clusterctl doctor --all --fields grade,about | tr -s ' '", "good systemd"},
	} {
		got, code := c.On("m1", "bash", "-o", "pipefail", "-c", step.script)
		if code != 0 || !strings.Contains(got, step.want) {
			t.Errorf("%s: exit code %d, and no %q in:\n%s", step.script, code, step.want, got)
		}
	}
	if said := c.Journal("m1", "clusterd.service") + c.Ctl("doctor"); strings.Contains(said, "connect to bus") {
		t.Errorf("something needs the bus:\n%s", said)
	}

	c.Must("m1", "rm", "/usr/bin/systemd-run")
	if r := c.Try("doctor"); r.Code != 1 || !strings.Contains(r.Stdout, "systemd-run") {
		t.Errorf("on a machine that can start no service: %v", r)
	}
}
