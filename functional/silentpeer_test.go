package functional

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestStatusWhereThePowerIsGone asks a machine by connections that were open before its power
// was cut, which nobody ends. That has to be over long before the kernel gives up by itself.
func TestStatusWhereThePowerIsGone(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "silent", Machines: 3})
	c.ctl("start", c.file("silent.service", "[Service]\nExecStart=/bin/sleep infinity\n[X-Cluster]\nMachineID=m3\n"))
	c.ctl("status", "silent")
	if err := c.lab.Kill("m3"); err != nil {
		t.Fatal(err)
	}
	asked := time.Now()
	r := c.try("status", "silent")
	if took := time.Since(asked); took > soon || r.code != 7 && r.code != 3 {
		t.Errorf("status of a unit whose machine has no power took %v: %v", took, r)
	}
}
