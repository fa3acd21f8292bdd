package functional

import (
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestAdviceForControlMachines has the cases of cmd/clusterctl/testdata/advice that need etcd.
func TestAdviceForControlMachines(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "advice-control", Machine: lab.Kind{DiskBytes: 1 << 30}}).with("", "m1")
	add := func() {
		if _, err := c.lab.Add(t.Context(), lab.Kind{}); err != nil {
			t.Fatal(err)
		}
	}
	c.controls("m1", "m2", "m3")
	c.script("m3", `mkdir -p /etc/clusterd; printf '[Clusterd]\nControl=no\n' >/etc/clusterd/clusterd.conf; systemctl restart clusterd`)
	c.adviceShows("it has Control=no", "clusterctl token create", "clusterd join")
	add()
	c.controls("m1", "m2", "m4")

	add()
	c.fillDiskOfMember("m2")
	c.adviceShows("etcd: disk full", "clusterctl help cluster-store", "disk full")
	c.adviceEnds("etcd: disk full", "clusterctl machine demote m2")
	c.controls("m1", "m4", "m5")

	c.cutPower("m4", "m5")
	c.awaitState("m4", "suspect")
	c.adviceShows("the cluster store doesn't answer", "clusterctl doctor", "clusterd recover")
}
