package access

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// A deployer works over TLS with the real programs. Which call shows what is tested in
// registry/server.
func TestDeployer(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("till", "till-plain", "till-job@.service", "till-job@1", "till-migrate", "ledger")
	dir := c.Must("m1", "mktemp", "-d")
	c.Must("m1", "sh", "-c", "cd "+dir+" && mkdir till && clusterd operator till-ci --role deployer --set till")
	c.Ctl("start", c.File("ledger.service", cluster.Sleeper("")))
	ci := func(code int, command, want string) string {
		t.Helper()
		out, got := c.On("m1", "sh", "-c", "cd "+dir+" && clusterctl --endpoint https://10.77.0.11:7421 --cert till-ci.crt --key till-ci.key --ca till-ci-ca.crt "+command)
		if got != code || !strings.Contains(out, want) || strings.Contains(out, "ledger") && !strings.Contains(command, "ledger") {
			t.Errorf("%s: want exit code %d and %q, and no word of the other unit; got %d:\n%s", command, code, want, got, out)
		}
		return out
	}
	c.Pipe("m1", []byte("[Container]\nImage=busybox\nUserNS=auto\nDropCapability=NET_RAW\n"+
		"RunInit=true\nExec=sleep infinity\n"), "cat >"+dir+"/till/till-job@.container")
	for _, version := range []string{"one", "two"} {
		text := fmt.Sprintf("[Container]\nImage=busybox\nUserNS=auto\nDropCapability=NET_RAW\nEnvironment=VERSION=%s\nRunInit=true\nExec=sh -c 'echo serving %[1]s; exec sleep infinity'\n[X-Cluster]\nUpdateSettle=1\n", version)
		c.Pipe("m1", []byte(text), "cat >"+dir+"/till/till.container")
		ci(0, "verify ./till", "ok")
		ci(8, "apply --dry-run ./till", "till.service")
		ci(0, "apply --yes ./till", "till.service")
	}
	c.Pipe("m1", []byte("[Container]\nImage=busybox\nUserNS=auto\nDropCapability=NET_RAW\nExec=sh -c 'echo no such table | tr a-z A-Z; exit 3'\n[Service]\nType=oneshot\n[Unit]\nBefore=till.service\n"),
		"cat >"+dir+"/till/till-migrate.container")
	ci(9, "apply --yes ./till", "NO SUCH TABLE") // the job's output, not its text
	c.Must("m1", "rm", dir+"/till/till-migrate.container")
	c.Eventually("the deployer reads the journal", cluster.Soon, func() (string, bool) {
		out := ci(0, "journal till", "")
		return out, strings.Contains(out, "serving one") && strings.Contains(out, "serving two")
	})
	ci(0, "status till", "serving two")
	ci(0, "exec till -- env", "VERSION=two")
	ci(0, "cp till-ci.crt till:/tmp/", "")
	ci(0, "rollback --set till 1", "")
	ci(0, "exec till -- env", "VERSION=one")
	ci(0, "apply --yes ./till", "till.service")
	ci(0, "rollback till", "")
	ci(0, "exec till -- env", "VERSION=one")
	for _, command := range []string{"list-units", "list-unit-files", "explain till", "top --once", "stop till", "start --dry-run till", "start till"} {
		ci(0, command, "till")
	}
	ci(0, "cat till", "VERSION=one")
	ci(0, "diff till", "VERSION=two")
	ci(0, "history till", "till-ci")
	ci(0, "volume list", "")
	ci(0, "scale till-job@ 1", "till-job@1")
	ci(0, "list-units", "till-job@1")

	for _, command := range []string{"status ledger", "journal ledger", "journal clusterd", "cat ledger", "exec ledger -- true", "stop ledger"} {
		ci(4, command, "")
	}
	for _, command := range []string{"list-machines", "events", "port-forward till 8080", "snapshot state"} {
		ci(5, command, "")
	}
	c.Ctl("apply", "--yes", "--set", "till", c.File("till-plain.service", cluster.Sleeper("")), c.File("till.container", c.Must("m1", "cat", dir+"/till/till.container")+"\n"))
	ci(5, "exec till-plain -- true", "only in confined containers")
	on := c.BecomeActive("till-plain")["till-plain.service"].Hostname
	if out, code := c.On(on, "nsrun", "exec-confined", "till-plain.service", "true"); code == 0 || !strings.Contains(out, "has no running container") {
		t.Errorf("the machine itself must refuse it, too; got exit code %d: %s", code, out)
	}
	ci(0, "status --machine "+c.BecomeActive("till")["till.service"].Hostname+" till", "active")
	ci(0, "destroy till", "")
}
