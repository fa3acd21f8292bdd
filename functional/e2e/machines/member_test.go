package machines

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/lab"
)

// membershipSteps are the changes of etcd's membership from the first removal
// on, as the logs of some machines report them, in order.
func membershipSteps(c *cluster.Cluster, machines []string) []string {
	c.Helper()
	var all []string
	for _, m := range machines {
		log := c.Must(m, "journalctl", "-u", "clusterd", "-o", "short-iso-precise", "--no-pager")
		for line := range strings.Lines(log) {
			_, step, changed := strings.Cut(line, "etcd membership changed step=")
			if changed && !strings.Contains(step, "record of") && !strings.Contains(step, " copy-") {
				all = append(all, line[:len("2006-01-02T15:04:05.000000")]+" "+strings.TrimSpace(step))
			}
		}
	}
	slices.Sort(all)
	first := slices.IndexFunc(all, func(s string) bool { return strings.Contains(s, "remove ") })
	return all[max(first, 0):]
}

// TestMemberReplacement kills the control machine that leads for good, removes
// it and adds a fresh one. At no time is the majority at risk: the dead one goes
// first, the fresh one learns before it votes. What runs elsewhere runs on.
func TestMemberReplacement(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "member"})
	var dead string
	c.Eventually("three members and a leader", time.Minute, func() (string, bool) {
		voters, leader, err := controlplane.Members(c, "m1")
		dead = leader
		return fmt.Sprint(voters, leader, err), len(voters) == 3 && leader != ""
	})
	where := cluster.SomeUnits(c)
	maps.DeleteFunc(where, func(_ string, s cluster.UnitState) bool { return s.Hostname == dead })
	if len(where) == 0 {
		t.Fatalf("all units are on %s", dead)
	}
	others := slices.DeleteFunc([]string{"m1", "m2", "m3"}, func(m string) bool { return m == dead })
	by := others[0]
	ctl := func(args ...string) cluster.Result {
		return c.Try(append([]string{"--endpoint", "unix://" + c.Lab.Socket(by)}, args...)...)
	}
	c.KeepsUnits("a control machine is replaced", where, func() {
		if err := c.Lab.Kill(dead); err != nil {
			t.Fatal(err)
		}
		c.Eventually("it is known to be dead", cluster.Failover, func() (string, bool) {
			r := ctl("list-machines", "--no-legend", "--fields", "hostname,state")
			return fmt.Sprint(r), strings.Contains(strings.Join(strings.Fields(r.Stdout), " "), dead+" dead")
		})
		if r := ctl("machine", "remove", dead); r.Code != 0 {
			t.Fatalf("machine remove: %v", r)
		}
		c.Eventually("its member is removed", cluster.Soon, func() (string, bool) {
			voters, _, err := controlplane.Members(c, by)
			return fmt.Sprint(voters, err), slices.Equal(voters, others)
		})
		fresh, err := c.Lab.Add(t.Context(), lab.Kind{})
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		want := slices.Sorted(slices.Values(append(slices.Clone(others), fresh)))
		c.Eventually(fresh+" is a member", 90*time.Second, func() (string, bool) {
			voters, _, err := controlplane.Members(c, by)
			if err == nil && !slices.Equal(voters, others) && !slices.Equal(voters, want) {
				t.Errorf("meanwhile the members are %v: neither %v nor %v", voters, others, want)
			}
			return fmt.Sprint(voters, err), slices.Equal(voters, want)
		})
		var steps []string
		c.Eventually(fresh+" is a full member", time.Minute, func() (string, bool) {
			steps = membershipSteps(c, others)
			return strings.Join(steps, "\n"), strings.Contains(strings.Join(steps, "\n"), "promote ")
		})
		t.Logf("%v after the join, these steps were done:\n%s", time.Since(began).Round(time.Second), strings.Join(steps, "\n"))
		in := func(what string) int {
			return slices.IndexFunc(steps, func(s string) bool { return strings.Contains(s, what) })
		}
		if remove, learn, vote := in("remove "), in("add learner "), in("promote "); remove != 0 || learn != 1 || vote != 2 || len(steps) != 3 {
			t.Errorf("want the dead one removed, then a learner added, then promoted, and nothing else")
		}
		if r := ctl("start", c.File("after.service", cluster.Sleeper(""))); r.Code != 0 {
			t.Errorf("the cluster takes no work: %v", r)
		}
	})
	// With the fresh one, the cluster survives the loss of another.
	if err := c.Lab.Kill(others[1]); err != nil {
		t.Fatal(err)
	}
	c.Eventually("a change is made without "+others[1], cluster.Failover, func() (string, bool) {
		r := ctl("submit", c.File("late.service", cluster.Sleeper("")))
		return fmt.Sprint(r), r.Code == 0
	})
}

// TestRemovedWhileUp: a machine that is taken out while it is up hears of it at
// once and stays out quietly, with its units as they are. clusterd join is all it takes
// to bring it back. That holds for an ordinary machine and for a control machine.
func TestRemovedWhileUp(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "removed", Machines: 4})
	var ordinary, control cluster.Machine
	c.Eventually("three control machines", time.Minute, func() (string, bool) {
		members := 0
		for _, m := range c.Machines() {
			if m.Member {
				members++
				if m.Leader || control.ID == "" {
					control = m // the one that is hardest to do without
				}
			} else {
				ordinary = m
			}
		}
		return fmt.Sprint(members), members == 3
	})
	join := func(m cluster.Machine) {
		c.Eventually(m.Hostname+" joins again", cluster.Soon, func() (string, bool) {
			out, code := c.On(m.Hostname, "clusterd", "join", strings.TrimSpace(c.Ctl("token", "create")))
			return out, code == 0
		})
		c.Must(m.Hostname, "systemctl", "enable", "--now", "clusterd")
		c.Eventually("it is alive", cluster.Soon, func() (string, bool) {
			all := c.Machines()
			return fmt.Sprint(all), slices.ContainsFunc(all, func(now cluster.Machine) bool { return now.ID == m.ID && now.State == "alive" })
		})
	}
	for _, m := range []cluster.Machine{ordinary, control} {
		victim := m.Hostname
		name := "on-" + victim + ".service"
		here := cluster.Sleeper("[X-Cluster]\nMachineMetadata=hostname=" + victim + "\n")
		c.Ctl("start", c.File(name, here), c.File("stray-"+name, here))
		c.KeepsUnits(victim+" is removed and joins again", c.Active(name), func() {
			c.Ctl("machine", "remove", "--force", victim)
			status := func() (string, bool) {
				p := c.Show(victim, "clusterd.service", "ActiveState", "StatusText", "MainPID", "NRestarts")
				return fmt.Sprint(p), p["ActiveState"] == "active" && p["NRestarts"] == "0" && strings.HasPrefix(p["StatusText"], "removed from the cluster; join it again")
			}
			begun := time.Now()
			c.Eventually(victim+" knows that it was removed", cluster.Soon, status)
			t.Logf("%s knew after %v", victim, time.Since(begun).Round(time.Second/10))
			c.Must(victim, "systemctl", "restart", "clusterd")
			c.Eventually("it knows after a restart", cluster.Soon, status)
			stray := "stray-" + name
			c.Ctl("destroy", "--no-block", stray)
			before, _ := status()
			c.Steadily("it stays so", 5*time.Second, c.PlacesAUnit, func() (string, bool) { now, _ := status(); return now, now == before })
			join(m)
			c.Eventually("its unit is the cluster's again", cluster.Soon, func() (string, bool) {
				seen := cluster.Summary(c.Units(name))
				return seen, seen == name+" "+victim+" active/running"
			})
			c.Eventually("one that was destroyed meanwhile is nobody's", cluster.Soon, func() (string, bool) {
				seen := cluster.Summary(c.Units(stray))
				return seen, seen == stray+" "+victim+" active/running unclaimed"
			})
			c.Ctl("destroy", stray)
			if now := c.Show(victim, stray, "LoadState"); now["LoadState"] != "not-found" {
				t.Errorf("%s is destroyed, and on %s it is %v", stray, victim, now)
			}
		})
	}
	// One that was stopped first, with its etcd data, hears of it when it joins.
	var all []cluster.Machine
	c.Eventually("three control machines again, so that one may stop", time.Minute, func() (string, bool) {
		all = slices.DeleteFunc(c.Machines(), func(m cluster.Machine) bool { return !m.Member })
		return fmt.Sprint(all), len(all) == 3
	})
	stopped := all[slices.IndexFunc(all, func(m cluster.Machine) bool { return !m.Leader })]
	c.Must(stopped.Hostname, "systemctl", "stop", "clusterd")
	c.Eventually(stopped.Hostname+" is removed", cluster.Soon, func() (string, bool) {
		r := c.Try("machine", "remove", stopped.Hostname)
		return r.String(), r.Code == 0
	})
	join(stopped)
}
