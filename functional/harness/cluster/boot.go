package cluster

import (
	"cmp"
	"context"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/failurelogs"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// prefix begins the name of every lab these tests boot.
const prefix = "f-"

// up boots a lab in place of one that an earlier run may have left.
func up(ctx context.Context, o lab.Options) (*lab.Lab, error) {
	if _, err := lab.Down(o.Name); err != nil {
		return nil, err
	}
	o.Bin = cmp.Or(o.Bin, Bin)
	o.Link = true
	o.Machine.Root = *System
	o.Machine.CgroupV2 = o.Machine.CgroupV2 || *V2
	return lab.Up(ctx, o)
}

// Boot boots a cluster for a test that breaks something in it, or
// measures. With o.Keep, it stays up after the test.
func Boot(t testing.TB, o lab.Options) *Cluster {
	t.Helper()
	needs.Lab(t, Bin)
	o.Name = prefix + o.Name
	release, err := lab.Hold(t.Context(), o.Name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	staysUp := o.Keep
	t.Cleanup(func() {
		if staysUp || *Keep && t.Failed() {
			return
		}
		if _, err := lab.Down(o.Name); err != nil {
			t.Errorf("take the lab down: %v", err)
		}
	})
	failurelogs.Keep(t, o.Name, Bin)
	o.Keep = true // after a failed boot, too
	l, err := up(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return New(t, l)
}

// Servers makes the machines of a lab ordinary servers: they have a dropping firewall and
// systemd-resolved, and lose cached writes with their power. Tests of networks, the ingress,
// data and compose use it.
func Servers(o lab.Options) lab.Options {
	o.Machine.Profile = lab.UFW
	o.Machine.DiskBytes = cmp.Or(o.Machine.DiskBytes, 16<<30)
	return o
}

// Operate boots a cluster, and returns a function that runs a subtest there. After each, all
// machines take units again, and the units ops-* are gone.
func Operate(t *testing.T, labName string) (run func(name string, do func(c *Cluster))) {
	TakeTurn(t)
	c := Boot(t, lab.Options{Name: labName})
	return func(name string, do func(c *Cluster)) {
		t.Run(name, func(t *testing.T) {
			c := New(t, c.Lab)
			do(c)
			c.Ctl("machine", "restore", "m1", "m2", "m3")
			if r := c.Try("destroy", "ops-*"); r.Code != 0 && r.Code != 4 {
				t.Errorf("clean up: %v", r)
			}
		})
	}
}

// BootUnchecked takes a turn, and boots servers with the ingress and the program testdata/site.
func BootUnchecked(t *testing.T, name string, machines int) *Cluster {
	TakeTurn(t)
	c := Boot(t, Servers(lab.Options{Name: name, Machines: machines}))
	c.Install("site")
	c.Ctl("ingress", "enable")
	return c
}
