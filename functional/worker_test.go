package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

func TestWorkerNeverGetsTheKeys(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "worker", Machines: 2})
	c.ctl("machine", "remove", "m2", "--force")
	c.rejoinAsWorker()

	// Its owner gives it the name and the metadata of a database server.
	c.must("m2", "sh", "-ec", `hostname db1; mkdir -p /etc/clusterd/clusterd.conf.d
		printf '[Clusterd]\nMetadata=role=db\n' >/etc/clusterd/clusterd.conf.d/50-test.conf; systemctl restart clusterd`)
	c.isWorker("w2")
	c.refused(6, []string{"db1"}, "start", c.file("pinned.service", sleeper("[X-Cluster]\nMachineID=db1\n")))
	c.refused(6, []string{"role"}, "start", c.file("db.service", sleeper("[X-Cluster]\nMachineMetadata=role=db\n")))
	c.eventually("the worker warns", soon, func() (string, bool) {
		out, _ := c.on("m2", "journalctl", "--merge", "-u", "clusterd", "-p", "warning")
		return out, strings.Contains(out, "Metadata= is ignored on a worker")
	})
	c.ctl("machine", "set", "w2", "role=db")
	c.comesToPrint("db.service active", "list-units", "--fields", "unit,active")
}

// rejoinAsWorker brings back m2, which was removed, under the name w2.
func (c *cluster) rejoinAsWorker() {
	c.Helper()
	token := strings.TrimSpace(c.ctl("token", "create", "--worker"))
	c.must("m2", "systemctl", "stop", "clusterd")
	if out, code := c.on("m2", "clusterd", "join", token); code != 5 || !strings.Contains(out, "a worker replaces no machine") {
		c.Fatalf("join with the former id: exit %d: %s", code, out)
	}
	join := "systemd-id128 new >/etc/machine-id && clusterd join --address 10.77.0.12 " + token
	if out, code := c.on("m2", "sh", "-c", join); code != 5 || !strings.Contains(out, "host name of a removed machine") {
		c.Fatalf("join with the former name: exit %d: %s", code, out)
	}
	c.must("m2", "sh", "-ec", "echo w2 >/etc/hostname; hostname w2; "+join+"; systemctl start clusterd")
	c.isWorker("w2")
}

// isWorker checks m2, under its name in the cluster.
func (c *cluster) isWorker(machine string) {
	c.Helper()
	c.eventually(machine+" is listed as a worker", 2*soon, func() (string, bool) {
		seen := strings.Join(strings.Fields(c.try("list-machines", "--fields", "hostname,role,state").stdout), " ")
		return seen, strings.Contains(seen, machine+" worker alive") && strings.Contains(seen, "m1 leader alive")
	})
	c.refused(5, []string{"is a worker"}, "machine", "promote", machine)
	c.must("m2", "sh", "-ec", "test ! -e "+pkiDir+"ca.key; test ! -e /var/lib/clusterd-ingress/certificates")
	if shown := c.ctl("ingress", "show"); strings.Contains(shown, machine) {
		c.Errorf("the worker is an ingress machine:\n%s", shown)
	}
}
