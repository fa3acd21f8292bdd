package cluster

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// Running names the machines that are on.
func (c *Cluster) Running() []string {
	c.Helper()
	status, err := c.Lab.Status()
	if err != nil {
		c.Fatal(err)
	}
	var names []string
	for _, m := range status {
		if m.State != "off" {
			names = append(names, m.Name)
		}
	}
	return names
}

// AwaitAlive waits until all machines that are on are alive in the cluster's eyes.
func (c *Cluster) AwaitAlive() {
	c.Helper()
	want := len(c.Running())
	c.Eventually("all machines are alive again", time.Minute, func() (string, bool) {
		r := c.Try("list-machines", "--no-legend", "--fields", "hostname,state")
		alive := regexp.MustCompile(` alive( \((cordoned|disk \d+% full|, )+\))?\n`) // the host's disk is the machines', too
		return r.String(), r.Code == 0 && len(alive.FindAllString(r.Stdout, -1)) >= want
	})
}

// Machine is one of list-machines.
type Machine struct {
	ID          string `json:"id"`
	Hostname    string `json:"hostname"`
	Address     string `json:"address"`
	State       string `json:"state"`
	Member      bool   `json:"member"`
	Leader      bool   `json:"leader"`
	Gate        string `json:"gate"`
	Boot        string `json:"boot"`
	MemberFault string `json:"memberFault"`

	RegistryCopy bool `json:"registryCopy"`
}

// Machines lists the machines of the cluster.
func (c *Cluster) Machines() []Machine {
	c.Helper()
	var all []Machine
	c.Read(&all, "list-machines", "--output=json")
	return all
}

// AwaitState waits until list-machines says something of a machine's state.
func (c *Cluster) AwaitState(machine, state string) {
	c.Helper()
	c.Eventually(machine+" is "+state, time.Minute, func() (string, bool) {
		r := c.Try("list-machines", "--no-legend", "--fields", "hostname,state")
		return r.String(), strings.Contains(strings.Join(strings.Fields(r.Stdout), " "), machine+" "+state)
	})
}

// MachineCalled returns the machine with a host name, which must be in the cluster.
func (c *Cluster) MachineCalled(name string) Machine {
	c.Helper()
	all := c.Machines()
	i := slices.IndexFunc(all, func(m Machine) bool { return m.Hostname == name })
	if i < 0 {
		c.Fatalf("no machine %s in %v", name, all)
	}
	return all[i]
}

// SignalClusterd sends a signal to the clusterd of machines. STOP also hangs their members of etcd.
func (c *Cluster) SignalClusterd(signal string, machines ...string) {
	c.Helper()
	for _, m := range machines {
		c.Must(m, "sh", "-c", "kill -"+signal+" "+c.Show(m, "clusterd.service", "MainPID")["MainPID"])
	}
}

// ThirdMachine is the one of m1 to m3 that is neither a nor b.
func ThirdMachine(a, b string) string {
	return "m" + strings.NewReplacer(a[1:], "", b[1:], "").Replace("123")
}

// ListedMachine is a machine as list-machines --output=json shows it.
type ListedMachine struct {
	Hostname string `json:"hostname"`
	State    string `json:"state"`
	Leader   bool   `json:"leader"`
	Member   bool   `json:"member"`
}

// QuickLeases make a machine's death known, and its fenced units ended, in less than half
// the usual time.
const QuickLeases = "[Clusterd]\nMachineLease=2s\n"

// AllProfiles are the firewalls that a lab machine can have.
var AllProfiles = []lab.Profile{lab.UFW, lab.Nftables, lab.Firewalld, lab.Docker}

// PublicAddress is the one that a machine has at first.
func PublicAddress(machine string) string { return "10.77.0.1" + machine[1:] }

// LabAddress returns the IPv4 address with which one of the machines m1 to m9 boots.
func LabAddress(machine string) string { return "10.77.0.1" + strings.TrimPrefix(machine, "m") }
