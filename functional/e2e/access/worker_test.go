package access

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/lab"
)

func TestWorkerNeverGetsTheKeys(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "worker", Machines: 2})
	c.Ctl("machine", "remove", "m2", "--force")
	rejoinAsWorker(c)

	// Its owner gives it the name and the metadata of a database server.
	c.Must("m2", "sh", "-ec", `hostname db1; mkdir -p /etc/clusterd/clusterd.conf.d
		printf '[Clusterd]\nMetadata=role=db\n' >/etc/clusterd/clusterd.conf.d/50-test.conf; systemctl restart clusterd`)
	isWorker(c, "w2")
	c.Refused(6, []string{"db1"}, "start", c.File("pinned.service", cluster.Sleeper("[X-Cluster]\nMachineID=db1\n")))
	c.Refused(6, []string{"role"}, "start", c.File("db.service",
		cluster.Sleeper("[X-Cluster]\nMachineMetadata=role=db\n")))
	c.Eventually("the worker warns", cluster.Soon, func() (string, bool) {
		out, _ := c.On("m2", "journalctl", "--merge", "-u", "clusterd", "-p", "warning")
		return out, strings.Contains(out, "Metadata= is ignored on a worker")
	})
	c.Ctl("machine", "set", "w2", "role=db")
	c.ComesToPrint("db.service active", "list-units", "--fields", "unit,active")
}

// rejoinAsWorker brings back m2, which was removed, under the name w2.
func rejoinAsWorker(c *cluster.Cluster) {
	c.Helper()
	token := strings.TrimSpace(c.Ctl("token", "create", "--worker"))
	c.Must("m2", "systemctl", "stop", "clusterd")
	if out, code := c.On("m2", "clusterd", "join", token); code != 5 || !strings.Contains(out, "a worker replaces no machine") {
		c.Fatalf("join with the former id: exit %d: %s", code, out)
	}
	join := "systemd-id128 new >/etc/machine-id && clusterd join --address 10.77.0.12 " + token
	if out, code := c.On("m2", "sh", "-c", join); code != 5 || !strings.Contains(out, "host name of a removed machine") {
		c.Fatalf("join with the former name: exit %d: %s", code, out)
	}
	c.Must("m2", "sh", "-ec", "echo w2 >/etc/hostname; hostname w2; "+join+"; systemctl start clusterd")
	isWorker(c, "w2")
}

// isWorker checks m2, under its name in the cluster.
func isWorker(c *cluster.Cluster, machine string) {
	c.Helper()
	c.Eventually(machine+" is listed as a worker", 2*cluster.Soon, func() (string, bool) {
		seen := strings.Join(strings.Fields(c.Try("list-machines", "--fields", "hostname,role,state").Stdout), " ")
		return seen, strings.Contains(seen, machine+" worker alive") && strings.Contains(seen, "m1 leader alive")
	})
	c.Refused(5, []string{"is a worker"}, "machine", "promote", machine)
	c.Must("m2", "sh", "-ec", "test ! -e "+controlplane.PKIDir+"ca.key; test ! -e /var/lib/clusterd-ingress/certificates")
	if shown := c.Ctl("ingress", "show"); strings.Contains(shown, machine) {
		c.Errorf("the worker is an ingress machine:\n%s", shown)
	}
}
