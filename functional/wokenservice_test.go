package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestWokenServiceOfASet has a service that apply leaves to its socket, and that confirms its writes.
func TestWokenServiceOfASet(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "woken", Machines: 2})
	c.install("site")
	c.ctl("ingress", "enable")
	v := c.visit("10.77.0.11", false)
	const url = "https://lazy.example.test/"
	apply := func(command string) []string {
		return []string{"apply", "--yes", "--timeout", "3m", "--set", "lazy", c.dir(map[string]string{
			"lazy.socket": "[Socket]\nListenStream=8090\n",
			"lazy.service": "[Service]\nExecStart=" + command + "\nStateDirectory=lazy\n" +
				"[X-Cluster]\nRoute=lazy.example.test port=8090\nCopies=2\nUpdateSettle=1\n",
		})}
	}
	takesWrite := func(version string) {
		t.Helper()
		v.gets(url, version)
		if _, err := v.request("POST", url); err != nil {
			t.Fatalf("a write got %v\n%s", err, c.try("status"))
		}
	}
	c.ctl(apply("/var/lib/site one")...)
	c.inSync("state.lazy")
	takesWrite("one")

	plan := c.try(append(apply("/bin/false"), "--dry-run")...)
	if !strings.Contains(plan.stdout+plan.stderr, "clusterctl start lazy.service") {
		t.Errorf("the plan does not warn that the version will not be tried: %v", plan)
	}
	c.ctl(apply("/bin/false")...)
	stop := v.load(url, 10) // these requests start a bad version again and again
	defer stop()
	c.comesToHaveProblem("service-start-limit-hit")
	c.ctl("rollback", "--yes", "--set", "lazy")
	takesWrite("one")

	c.ctl("start", "lazy.service")
	c.refused(9, []string{"lazy.service"}, apply("/bin/false")...)
	stop()
	takesWrite("one")
	if r := c.try(apply("/var/lib/site two")...); r.code != 0 || strings.Contains(r.stderr, "clusterctl start") {
		t.Errorf("an update of the started service: %v", r)
	}
	takesWrite("two")
	primary, _ := c.inSync("state.lazy")
	if state := c.show(primary, "lazy.socket", "ActiveState")["ActiveState"]; state != "active" {
		t.Errorf("the socket is %s", state)
	}
}
