package replication

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestPersonChoosesBetweenConfirmedBranches reverts the primary of two stores with confirm=replicated
// while their standby is off. It then follows each of the two commands that status offers.
func TestPersonChoosesBetweenConfirmedBranches(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "branches", Machines: 4}))
	stores := confirmCampaign{value: "replicated", stores: "files=2,rename=2"}.openStores(c)
	var primary, standby string
	for _, m := range c.Machines() {
		if !m.Member { // etcd keeps its majority
			primary = m.Hostname
		} else if m.Hostname != "m1" {
			standby = m.Hostname
		}
	}
	for _, m := range c.Running() {
		if m != primary && m != standby {
			c.Ctl("machine", "drain", m)
		}
	}
	for _, s := range stores {
		s.settle()
		s.moveTo(primary)
		c.Eventually(standby+" stands by", cluster.RecoveryLimit, func() (string, bool) {
			s.settle()
			return s.standbys[0], s.standbys[0] == standby
		})
	}
	order := func() (byStore [][]customers.Order) {
		for _, s := range stores {
			crowd := s.Admit("m1", customers.Load{Customers: 1, Pause: 100 * time.Millisecond})
			workloads.AwaitOrders(c, 3, crowd)
			byStore = append(byStore, crowd.Stop())
		}
		return byStore
	}
	c.CutPower(standby) // or it would take over while the primary's disk is copied
	c.Check(c.Lab.Snapshot(primary))
	order()
	c.PowerOn(standby)
	for _, s := range stores {
		s.settle()
	}
	earlier := order()

	c.CutPower(primary)
	c.CutPower(standby)
	c.Check(c.Lab.Restore(c.Context(), primary))
	later := order()
	c.PowerOn(standby)

	for i, choice := range []struct {
		command        string
		kept, setAside []customers.Order
	}{
		{"volume move files_data " + primary, later[0], earlier[0]},
		{"volume promote rename_data", earlier[1], later[1]},
	} {
		c.Eventually("status offers "+choice.command, cluster.RecoveryLimit, func() (string, bool) {
			said := c.Try("status", "--output", "json").String()
			return said, strings.Contains(said, "clusterctl "+choice.command)
		})
		words := strings.Fields(choice.command)
		if slices.Contains(words, "promote") {
			words = append(words, "--yes")
			delayReports(c, standby) // the primary answers first in the election
		}
		c.Ctl(words...)
		stored := stores[i].Stored("m1", "")
		if len(customers.Lost(choice.kept, stored)) > 0 || len(customers.Lost(choice.setAside, stored)) == 0 {
			t.Errorf("after %s, the store has %q", choice.command, stored)
		}
	}
	order()
	events := c.Try("events", "--lines=-1").String()
	for _, want := range []string{
		"answers are confirmed without a standby", "no longer confirmed without a standby",
		"files_data: .* an operator has chosen", "rename_data: .* confirmed writes may be among",
	} {
		if !regexp.MustCompile(want).MatchString(events) {
			t.Errorf("no event matches %q:\n%s", want, events)
		}
	}
}

// delayReports suspends a machine's copy service for longer than a unit needs to stop.
func delayReports(c *cluster.Cluster, machine string) {
	const kill = "systemctl kill clusterd-copies.service --signal="
	c.Must(machine, "sh", "-c", kill+"STOP")
	c.Must(machine, "systemd-run", "sh", "-c", "sleep 6; "+kill+"CONT")
}
