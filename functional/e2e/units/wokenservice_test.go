package units

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestWokenServiceOfASet has a service that apply leaves to its socket, and that confirms its writes.
func TestWokenServiceOfASet(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "woken", Machines: 2})
	c.Install("site")
	c.Ctl("ingress", "enable")
	v := website.Visit(c, "10.77.0.11", false)
	const url = "https://lazy.example.test/"
	apply := func(command string) []string {
		return []string{"apply", "--yes", "--timeout", "3m", "--set", "lazy", c.DirWith(map[string]string{
			"lazy.socket": "[Socket]\nListenStream=8090\n",
			"lazy.service": "[Service]\nExecStart=" + command + "\nStateDirectory=lazy\n" +
				"[X-Cluster]\nRoute=lazy.example.test port=8090\nCopies=2\nUpdateSettle=1\n",
		})}
	}
	takesWrite := func(version string) {
		t.Helper()
		v.Gets(url, version)
		if _, err := v.Request("POST", url); err != nil {
			t.Fatalf("a write got %v\n%s", err, c.Try("status"))
		}
	}
	c.Ctl(apply("/var/lib/site one")...)
	storage.InSync(c, "state.lazy")
	takesWrite("one")

	plan := c.Try(append(apply("/bin/false"), "--dry-run")...)
	if !strings.Contains(plan.Stdout+plan.Stderr, "clusterctl start lazy.service") {
		t.Errorf("the plan does not warn that the version will not be tried: %v", plan)
	}
	c.Ctl(apply("/bin/false")...)
	stop := v.Load(url, 10) // these requests start a bad version again and again
	defer stop()
	diagnosis.ComesToHaveProblem(c, "service-start-limit-hit")
	c.Ctl("rollback", "--yes", "--set", "lazy")
	takesWrite("one")

	c.Ctl("start", "lazy.service")
	c.Refused(9, []string{"lazy.service"}, apply("/bin/false")...)
	stop()
	takesWrite("one")
	if r := c.Try(apply("/var/lib/site two")...); r.Code != 0 || strings.Contains(r.Stderr, "clusterctl start") {
		t.Errorf("an update of the started service: %v", r)
	}
	takesWrite("two")
	primary, _ := storage.InSync(c, "state.lazy")
	if state := c.Show(primary, "lazy.socket", "ActiveState")["ActiveState"]; state != "active" {
		t.Errorf("the socket is %s", state)
	}
}
