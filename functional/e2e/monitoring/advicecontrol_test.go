package monitoring

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestAdviceForControlMachines has the cases of cmd/clusterctl/testdata/advice that need etcd.
func TestAdviceForControlMachines(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "advice-control", Machine: lab.Kind{DiskBytes: 1 << 30}}).With("", "m1")
	add := func() {
		if _, err := c.Lab.Add(t.Context(), lab.Kind{}); err != nil {
			t.Fatal(err)
		}
	}
	controlplane.Controls(c, "m1", "m2", "m3")
	c.Script("m3", `mkdir -p /etc/clusterd; printf '[Clusterd]\nControl=no\n' >/etc/clusterd/clusterd.conf; systemctl restart clusterd`)
	diagnosis.AdviceShows(c, "it has Control=no", "clusterctl token create", "clusterd join")
	add()
	controlplane.Controls(c, "m1", "m2", "m4")

	add()
	controlplane.FillDiskOfMember(c, "m2")
	diagnosis.AdviceShows(c, "etcd: disk full", "clusterctl help cluster-store", "disk full")
	diagnosis.AdviceEnds(c, "etcd: disk full", "clusterctl machine demote m2")
	controlplane.Controls(c, "m1", "m4", "m5")

	c.CutPower("m4", "m5")
	c.AwaitState("m4", "suspect")
	diagnosis.AdviceShows(c, "the cluster store doesn't answer", "clusterctl doctor", "clusterd recover")
}
