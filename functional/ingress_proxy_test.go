package functional

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestIngressProxyLifeCycle restarts and upgrades the proxy under its systemd.
func TestIngressProxyLifeCycle(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "proxy", Machines: 1}))
	c.install("site")
	c.ctl("ingress", "enable")
	c.ctl("apply", "--yes", "--set", "wiki", c.dir(map[string]string{"wiki.service": "[Service]\nExecStart=/var/lib/site wiki\n" + routed("wiki.example.org")}))
	const url, program = "https://wiki.example.org/", "/usr/bin/clusterd-ingress"
	one, two := c.visit("10.77.0.11", false), c.visit("10.77.0.11", true)
	one.gets(url, "wiki")
	mainPID := func() string { return c.must("m1", "systemctl", "show", "-P", "MainPID", "clusterd-ingress") }
	losesNoRequest := func(script string) {
		t.Helper()
		one.losesNoRequest(url, func() {
			two.losesNoRequest(url, func() {
				one.gets(url, "wiki")
				c.must("m1", "sh", "-ec", script)
				two.gets(url, "wiki")
			})
		})
	}
	users := strings.Fields(c.must("m1", "stat", "-L", "-c", "%u", "/proc/"+mainPID(), "/run/clusterd-ingress"))
	if users[0] == "0" || users[0] != users[1] {
		t.Errorf("the proxy and its directory belong to %v, want one user other than root", users)
	}
	if weights := strings.Fields(c.must("m1", "systemctl", "show", "-P", "CPUWeight", "clusterd", "clusterd-ingress")); weights[0] != weights[1] {
		t.Errorf("clusterd and the proxy have the CPU weights %v, so one can starve the other", weights)
	}

	old, echo := mainPID(), one.webSocket("wiki.example.org")
	losesNoRequest(fmt.Sprintf("cp %s %[1]s.new; mv %[1]s.new %[1]s; systemctl reload clusterd-ingress", program))
	if exe := c.must("m1", "readlink", "/proc/"+mainPID()+"/exe"); mainPID() == old || exe != program {
		t.Errorf("after an upgrade the main process is %s (%s), and was %s", mainPID(), exe, old)
	}
	echo("after an upgrade")
	losesNoRequest(fmt.Sprintf("mv %s %[1]s.good; cp /bin/false %[1]s; systemctl reload clusterd-ingress && exit 1; mv %[1]s.good %[1]s", program))

	crashed := mainPID()
	c.must("m1", "kill", "-KILL", crashed)
	c.eventually("systemd replaces the process that took over", soon, func() (string, bool) {
		pid := mainPID()
		return pid, pid != crashed && pid != "0"
	})
	one.gets(url, "wiki")
	two.gets(url, "wiki")

	c.must("m1", "systemctl", "stop", "clusterd")
	one.webSocket("wiki.example.org")
	losesNoRequest("systemctl restart clusterd-ingress")
	if log := c.journal("m1", "clusterd-ingress"); !strings.Contains(log, `host="wiki.example.org" path="/ws"`) || strings.Contains(log, "timed out") {
		t.Errorf("want the WebSocket in the log, and no timeout:\n%s", log[max(0, len(log)-4000):])
	}
}
