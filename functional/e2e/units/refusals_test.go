package units

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestRefusalsOfARealMachine has the refusals that the rigs can't show.
func TestRefusalsOfARealMachine(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "refusals", Machines: 1})
	const container = "[Container]\nImage=busybox\nRunInit=yes\n"
	if out, code := c.On("m1", "sh", "-c", "cd /root && clusterd operator bob"); code != 2 {
		t.Errorf("a certificate without a role: exit %d\n%s", code, out)
	}
	c.Must("m1", "sh", "-ec", "cd /root; test ! -e bob.key; clusterd operator bob --role viewer")

	// Nobody knows whether the volume has backups, until the secret is right.
	c.Ctl("secret", "set", "backup", c.File("backup.env", "RESTIC_PASSWORD=horse\n"))
	ledger := container + "Volume=ledger:/data\nExec=sh -c 'echo begun; exec sleep infinity'\n[X-Cluster]\nBackup=daily\n"
	c.Refused(1, []string{"may have backups"}, "start", c.File("ledger.container", ledger))
	if log := c.Journal("m1", "ledger.service"); strings.Contains(log, "begun\n") {
		t.Errorf("the unit has started on an empty volume:\n%s", log)
	}
	c.Ctl("secret", "set", "backup", c.File("backup.env", "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n"))
	c.Says("m1", "ledger.service", "begun")
}
