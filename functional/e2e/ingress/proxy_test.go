package ingress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestIngressProxyLifeCycle restarts and upgrades the proxy under its systemd.
func TestIngressProxyLifeCycle(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "proxy", Machines: 1}))
	c.Install("site")
	c.Ctl("ingress", "enable")
	c.Ctl("apply", "--yes", "--set", "wiki", c.DirWith(map[string]string{"wiki.service": "[Service]\n" +
		"ExecStart=/var/lib/site wiki\n" + website.Routed("wiki.example.org")}))
	const url = "https://wiki.example.org/"
	const program = "/usr/bin/clusterd-ingress"
	one := website.Visit(c, "10.77.0.11", false)
	two := website.Visit(c, "10.77.0.11", true)
	one.Gets(url, "wiki")
	mainPID := func() string { return c.Must("m1", "systemctl", "show", "-P", "MainPID", "clusterd-ingress") }
	losesNoRequest := func(script string) {
		t.Helper()
		one.LosesNoRequest(url, func() {
			two.LosesNoRequest(url, func() {
				one.Gets(url, "wiki")
				c.Must("m1", "sh", "-ec", script)
				two.Gets(url, "wiki")
			})
		})
	}
	users := strings.Fields(c.Must("m1", "stat", "-L", "-c", "%u", "/proc/"+mainPID(), "/run/clusterd-ingress"))
	if users[0] == "0" || users[0] != users[1] {
		t.Errorf("the proxy and its directory belong to %v, want one user other than root", users)
	}
	if weights := strings.Fields(c.Must("m1", "systemctl", "show", "-P", "CPUWeight", "clusterd",
		"clusterd-ingress")); weights[0] != weights[1] {
		t.Errorf("clusterd and the proxy have the CPU weights %v, so one can starve the other", weights)
	}

	old := mainPID()
	echo := one.WebSocket("wiki.example.org")
	losesNoRequest(fmt.Sprintf("cp %s %[1]s.new; mv %[1]s.new %[1]s; systemctl reload clusterd-ingress", program))
	if exe := c.Must("m1", "readlink", "/proc/"+mainPID()+"/exe"); mainPID() == old || exe != program {
		t.Errorf("after an upgrade the main process is %s (%s), and was %s", mainPID(), exe, old)
	}
	echo("after an upgrade")
	losesNoRequest(fmt.Sprintf("mv %s %[1]s.good; cp /bin/false %[1]s; systemctl reload clusterd-ingress && exit 1; mv %[1]s.good %[1]s", program))

	crashed := mainPID()
	c.Must("m1", "kill", "-KILL", crashed)
	c.Eventually("systemd replaces the process that took over", cluster.Soon, func() (string, bool) {
		pid := mainPID()
		return pid, pid != crashed && pid != "0"
	})
	one.Gets(url, "wiki")
	two.Gets(url, "wiki")

	c.Must("m1", "systemctl", "stop", "clusterd")
	one.WebSocket("wiki.example.org")
	losesNoRequest("systemctl restart clusterd-ingress")
	if log := c.Journal("m1", "clusterd-ingress"); !strings.Contains(log, `host="wiki.example.org" path="/ws"`) ||
		strings.Contains(log, "timed out") {
		t.Errorf("want the WebSocket in the log, and no timeout:\n%s", log[max(0, len(log)-4000):])
	}
}
