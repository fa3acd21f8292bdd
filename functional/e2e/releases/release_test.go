package releases

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestReleaseEndsWhole renames a unit that has a port, first with a broken text. Then the leader
// loses its power in the middle of a release that no clusterctl waits for.
func TestReleaseEndsWhole(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "release"}))
	leader := controlplane.EngineLeader(c)
	stays := map[bool]string{true: "m2", false: "m1"}[leader == "m1"]
	dir := filepath.Join(t.TempDir(), "shop")
	files := map[string]string{}
	apply := func(more ...string) []string {
		t.Helper()
		err := os.RemoveAll(dir)
		if err == nil {
			err = os.Mkdir(dir, 0o755)
		}
		for name, text := range files {
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, name), []byte("[X-Cluster]\nUpdateSettle=1\n"+text), 0o644)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		return append([]string{"apply", "--yes", dir}, more...)
	}
	here := "MachineID=" + stays + "\n"
	listener := func(name, program string) {
		files[name+".socket"] = here + "[Socket]\nListenStream=8036\n" + program
		files[name+".service"] = "[Service]\nExecStart=/bin/sleep infinity\n"
	}
	listener("old", "")
	files["proxy.service"] = "Global=yes\n[Service]\nExecStart=/bin/sleep 1001\n"
	files["web.service"] = here + "[Unit]\nAfter=migrate.service\n[Service]\nExecStart=/bin/sleep 1001\n"
	c.Ctl(apply()...)
	web := c.Identity(stays, "web.service")

	delete(files, "old.socket")
	delete(files, "old.service")
	listener("new", "ExecStartPre=/bin/sh -c 'echo no way; exit 1'\n")
	c.Refused(9, []string{"apply new.socket: release 2 failed on " + stays, "| no way"}, apply()...)
	c.Active("old.socket")
	listener("new", "")
	c.Ctl(apply()...)
	c.Active("new.socket")
	if got := strings.Fields(c.Ctl("list-unit-files", "--no-legend", "--fields", "unit")); strings.Join(got, " ") != "new.service new.socket proxy.service web.service" {
		t.Errorf("after the rename the units are %v", got)
	}

	files["migrate.service"] = here + "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo run >>/run/runs; until test -e /run/go; do sleep 0.1; done'\n"
	files["proxy.service"] = strings.Replace(files["proxy.service"], "1001", "1002", 1)
	files["web.service"] = strings.Replace(files["web.service"], "1001", "1002", 1)
	c.Ctl(apply("--no-block")...)
	c.Eventually("the migration to begin", time.Minute, func() (string, bool) {
		out, code := c.On(stays, "cat", "/run/runs")
		return out, code == 0
	})
	if now := c.Identity(stays, "web.service"); now != web {
		t.Errorf("web was restarted before the migration had ended: %s, was %s", now, web)
	}
	c.CutPower(leader)
	c.Must(stays, "touch", "/run/go")
	c.Eventually("the release to end without the dead machine", 2*time.Minute, func() (string, bool) {
		r := c.Try("history", "--set", "shop", "-o", "template={{with index .releases 0}}{{.number}} {{.state}} {{.deadMachines}}{{end}}")
		return r.String(), strings.TrimSpace(r.Stdout) == "4 good ["+leader+"]"
	})
	if runs := c.Must(stays, "cat", "/run/runs"); strings.Count(runs, "run") != 1 || c.Identity(stays, "web.service") == web {
		t.Errorf("want one run of the migration and a new web; the runs: %q", runs)
	}
	c.Ctl(apply("--timeout", "1m")...)
	if err := c.Lab.Start(t.Context(), leader); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the machine that returns to catch up", time.Minute, func() (string, bool) {
		out, _ := c.On(leader, "systemctl", "show", "--property=ExecStart,ActiveState", "proxy.service")
		return out, strings.Contains(out, "1002") && strings.Contains(out, "ActiveState=active")
	})
}
