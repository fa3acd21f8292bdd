package machines

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestCertificatesOutOfTheirTimeHeal: certificates of a clock that was ahead heal by themselves,
// and an expired one by doctor's advice. The machine keeps its unit and its volume.
func TestCertificatesOutOfTheirTimeHeal(t *testing.T) {
	cluster.TakeTurn(t)
	const ahead = 300 * 24 * time.Hour
	const expired = -400 * 24 * time.Hour
	c := cluster.Boot(t, lab.Options{Name: "certs", Machines: 2})
	c.At = "m1"
	c.Ctl("machine", "demote", "m2") // with the cluster's keys it would renew its certificate by itself
	controlplane.HasNoKeys(c, "m2")
	c.Ctl("start", c.File("notes.container", "[Container]\nImage=busybox\nExec=sleep infinity\nStopTimeout=1\n"+
		"Volume=notes:/data\n[X-Cluster]\nMachineMetadata=hostname=m2\n"))
	volumes := func() string { return c.Ctl("volume", "list", "--no-legend", "--fields", "name,machine") }
	c.Eventually("the volume is known", cluster.Soon, func() (string, bool) { return volumes(), volumes() != "" })
	was := volumes()
	healed := func() {
		c.Helper()
		c.Eventually("both machines are alive, with good certificates", time.Minute, func() (string, bool) {
			seen := c.Try("doctor", "--all", "--fields", "grade,about").Stdout
			return seen, strings.Count(strings.Join(strings.Fields(seen), " "), "good certificate") == 2
		})
	}
	c.KeepsUnits("certificates are renewed", c.Active("notes.service"), func() {
		c.Must("m2", "systemctl", "stop", "clusterd")
		controlplane.ShiftCertificate(c, "m1", "machine", "ca", ahead)
		controlplane.ShiftCertificate(c, "m1", "peer", "peer-ca", ahead)
		controlplane.ShiftCertificate(c, "m2", "machine", "ca", ahead)
		c.Must("m1", "systemctl", "restart", "clusterd")
		c.Must("m2", "systemctl", "start", "clusterd")
		healed()

		c.Must("m2", "systemctl", "stop", "clusterd")
		controlplane.ShiftCertificate(c, "m2", "machine", "ca", expired)
		c.Must("m2", "systemctl", "start", "clusterd")
		if said, code := c.On("m2", "clusterctl", "doctor", "--here"); code != 1 || !strings.Contains(said, "clusterd join TOKEN") {
			t.Errorf("doctor exits with %d:\n%s", code, said)
		}
		if said := c.Must("m2", "clusterd", "join", strings.TrimSpace(c.Ctl("token", "create"))); !strings.Contains(said,
			"certificate renewed") {
			t.Errorf("join says: %s", said)
		}
		healed()
	})
	if is := volumes(); is != was {
		t.Errorf("volumes were\n%sand are\n%s", was, is)
	}
}
