package controlplane

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// Roles waits for three control machines, and returns them and the others.
func Roles(c *cluster.Cluster) (controls, ordinary []string) {
	c.Helper()
	c.Eventually("three are control machines", time.Minute, func() (string, bool) {
		var err error
		controls, _, err = Members(c, "m1")
		return fmt.Sprint(controls, err), len(controls) == 3
	})
	return controls, slices.DeleteFunc(c.Running(), func(m string) bool { return slices.Contains(controls, m) })
}

// Moving is a cluster whose machines get other addresses, with a unit on each.
type Moving struct {
	*cluster.Cluster
	Controls []string
	Worker   string
	At       map[string]string // addresses, by machine
}

// NewMoving starts a unit on each machine, and notes the roles and addresses before any change.
func NewMoving(c *cluster.Cluster) *Moving {
	c.Helper()
	c.Ctl("start", c.File("steady.service", "[X-Cluster]\nGlobal=yes\n"+cluster.Sleeper("")))
	controls, ordinary := Roles(c)
	m := &Moving{Cluster: c, Controls: controls, Worker: ordinary[0], At: map[string]string{}}
	for _, name := range c.Running() {
		m.At[name] = "10.77.0.1" + name[1:]
	}
	return m
}

// Move gives a machine another address.
func (m *Moving) Move(machine, address string) {
	m.Helper()
	if err := m.Lab.SetAddress(machine, address); err != nil {
		m.Fatal(err)
	}
	m.At[machine] = address
}

// Knows says whether one machine lists others as alive at their addresses.
func (m *Moving) Knows(by string, machines ...string) (string, bool) {
	r := m.With("", by).Try("list-machines", "--no-legend", "--fields", "hostname,ip,state")
	lines := strings.Split(r.Stdout, "\n")
	for _, name := range machines {
		if !slices.ContainsFunc(lines, func(l string) bool {
			return slices.Equal(strings.Fields(l),
				[]string{name, m.At[name], "alive"})
		}) {
			return by + ": " + r.String(), false
		}
	}
	return "", r.Code == 0
}

// Undisturbed checks that the units go on through a change, and clusterd doesn't fail.
func (m *Moving) Undisturbed(what string, change func()) {
	m.Helper()
	look := func() map[string]string {
		seen := map[string]string{}
		for _, name := range m.Running() {
			failures := m.Must(name, "sh", "-c", "journalctl -u clusterd | grep -c 'Failed with result' || true")
			seen[name] = "unit " + m.Identity(name, "steady.service") + ", failures of clusterd " + failures
		}
		return seen
	}
	before := look()
	change()
	if after := look(); !maps.Equal(before, after) {
		m.Errorf("%s:\nbefore %v\nafter  %v", what, before, after)
	}
}

// FoundOnM1 makes a cluster of bare machines, with m1 as its only control machine.
func FoundOnM1(c *cluster.Cluster, others ...string) {
	c.Helper()
	InstallOwnUnits(c)
	c.Must("m1", "sh", "-c", "clusterd init --members 1 && systemctl start clusterd")
	for _, m := range others {
		var token string
		c.Eventually("a token is made", cluster.Soon, func() (string, bool) {
			said, code := c.On("m1", "sh", "-c", "clusterctl token create 2>/dev/null")
			token = said
			return said, code == 0
		})
		c.Must(m, "sh", "-c", "clusterd join "+token+" && systemctl start clusterd")
	}
	c.At = "m1"
	c.Eventually("all are there", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("list-machines", "--no-legend", "--fields", "hostname,state")
		return seen, strings.Count(seen, "alive") == 1+len(others)
	})
}

// InstallOwnUnits gives the machines of a bare lab clusterd's units.
func InstallOwnUnits(c *cluster.Cluster) {
	c.Helper()
	for _, m := range c.Running() {
		for _, name := range []string{"clusterd.service", "clusterd-names.service", "clusterd-names.socket"} {
			c.Bring(m, name, "cmd/clusterd/"+name)
		}
		c.Must(m, "sh", "-c", "cp /root/clusterd* /etc/systemd/system/ && systemctl daemon-reload")
	}
}

// FillDiskOfMember fills the disk of a control machine, and makes the cluster store write to it.
func FillDiskOfMember(c *cluster.Cluster, machine string) {
	if err := c.Lab.Fill(machine); err != nil {
		c.Fatal(err)
	}
	for i := range 8 { // which etcd has to write down everywhere
		text := "[Service]\nExecStart=/bin/true\n" + strings.Repeat(fmt.Sprintf("# %0100d\n", i), 2000)
		c.Ctl("submit", c.File(fmt.Sprintf("large-%d.service", i), text))
	}
}

// Controls waits until just these are the control machines, and all their members work.
func Controls(c *cluster.Cluster, want ...string) {
	c.Helper()
	slices.Sort(want)
	c.Eventually(fmt.Sprint("the control machines are ", want), 90*time.Second, func() (string, bool) {
		var working []string
		all := c.Machines()
		for _, m := range all {
			isUnwell := m.State != "alive" || m.Gate == "" || m.MemberFault != ""
			if m.Member && isUnwell {
				return fmt.Sprint(all), false
			}
			if m.Member {
				working = append(working, m.Hostname)
			}
		}
		slices.Sort(working)
		return fmt.Sprint(all), slices.Equal(working, want)
	})
}

// Members lists the etcd members, as the control machine on one machine has it.
func Members(c *cluster.Cluster, by string) (voters []string, leader string, err error) {
	c.Helper()
	r := c.Try("--endpoint", "unix://"+c.Lab.Socket(by), "list-machines", "--no-legend", "--fields",
		"hostname,member,leader")
	if r.Code != 0 {
		return nil, "", fmt.Errorf("%v", r)
	}
	for line := range strings.Lines(r.Stdout) {
		f := strings.Fields(line)
		if len(f) != 3 {
			return nil, "", fmt.Errorf("list-machines printed %q", r.Stdout)
		}
		if f[1] == "true" {
			voters = append(voters, f[0])
		}
		if f[2] == "true" {
			leader = f[0]
		}
	}
	slices.Sort(voters)
	return voters, leader, nil
}

// EtcdLeader returns the machine whose member leads etcd, once there is one.
func EtcdLeader(c *cluster.Cluster, machines ...string) string {
	c.Helper()
	leader := ""
	c.Eventually("an etcd leader", cluster.Soon, func() (string, bool) {
		for _, m := range machines {
			if Metrics(c, m)["etcd_server_is_leader"] == 1 {
				leader = m
			}
		}
		return "none", leader != ""
	})
	return leader
}

// EngineLeader is the machine whose engine leads; empty while there is none.
func EngineLeader(c *cluster.Cluster) string {
	var all []cluster.ListedMachine
	c.Read(&all, "list-machines", "--output=json")
	for _, m := range all {
		if m.Leader {
			return m.Hostname
		}
	}
	return ""
}
