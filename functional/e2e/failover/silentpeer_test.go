package failover

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestStatusWhereThePowerIsGone asks a machine by connections that were open before its power
// was cut, which nobody ends. That has to be over long before the kernel gives up by itself.
func TestStatusWhereThePowerIsGone(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "silent", Machines: 3})
	c.Ctl("start", c.File("silent.service", "[Service]\nExecStart=/bin/sleep infinity\n[X-Cluster]\nMachineID=m3\n"))
	c.Ctl("status", "silent")
	if err := c.Lab.Kill("m3"); err != nil {
		t.Fatal(err)
	}
	asked := time.Now()
	r := c.Try("status", "silent")
	if took := time.Since(asked); took > cluster.Soon || r.Code != 7 && r.Code != 3 {
		t.Errorf("status of a unit whose machine has no power took %v: %v", took, r)
	}
}
