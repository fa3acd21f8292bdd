package machines

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/lab"
)

// known waits until all control machines that run know where some are.
func known(m *controlplane.Moving, machines ...string) {
	m.Helper()
	for _, by := range m.Running() {
		if !slices.Contains(m.Controls, by) {
			continue // it may not list them
		}
		m.Eventually(fmt.Sprint(by, " knows where ", machines, " are"), time.Minute, func() (string, bool) {
			return m.Knows(by, machines...)
		})
	}
}

// reached waits until a machine is reached at its address: by the cluster, and by a program
// that compares the certificate with the address, as Prometheus does.
func reached(m *controlplane.Moving, machine string) {
	m.Helper()
	if out := m.Ctl("exec", "--machine", machine, "steady.service", "--", "hostname"); strings.TrimSpace(out) != machine {
		m.Errorf("a program on %s says that it is on %q", machine, out)
	}
	m.Eventually("curl trusts "+machine+" at its address", cluster.Soon, func() (string, bool) {
		out, code := m.On(m.Controls[0], "curl", "-fsS", "-o", "/dev/null", "--noproxy", "*", "--cacert", "/root/ada-ca.crt",
			"--cert", "/root/ada.crt", "--key", "/root/ada.key",
			"https://"+net.JoinHostPort(m.At[machine], "7421")+"/metrics")
		return out, code == 0
	})
}

// TestAMachineGetsAnotherAddress, while it runs and while it is off, and so do control
// machines meanwhile. Then all change to IPv6, and back.
func TestAMachineGetsAnotherAddress(t *testing.T) {
	cluster.TakeTurn(t)
	m := controlplane.NewMoving(cluster.Boot(t, lab.Options{Name: "address", Machines: 4}))
	m.Script(m.Controls[0], "cd /root; clusterd operator ada --role admin")
	m.Undisturbed("a machine gets another address", func() {
		m.Move(m.Worker, "10.77.0.99")
		known(m, m.Worker)
		reached(m, m.Worker)
	})
	whileOneIsOff(m)
	whileAControlMachineIsOff(m)
	m.Undisturbed("to IPv6 and back", func() { toIPv6AndBack(m) })
}

// whileOneIsOff moves two of three control machines, and gives the machine that was off the
// address of the first. That machine, a token and an operator only know the old addresses.
func whileOneIsOff(m *controlplane.Moving) {
	first := m.Controls[0]
	token := strings.TrimSpace(m.With("", first).Ctl("token", "create"))
	var endpoints []string
	for _, name := range m.Controls {
		endpoints = append(endpoints, "https://"+m.At[name]+":7421")
	}
	if err := m.Lab.Kill(m.Worker); err != nil {
		m.Fatal(err)
	}
	was := m.At[first]
	m.Undisturbed("control machines get other addresses", func() {
		for i, name := range m.Controls[:2] {
			m.Move(name, fmt.Sprint("10.77.0.9", i+1))
			known(m, name)
			reached(m, name)
		}
	})
	m.Move(m.Worker, was)
	if err := m.Lab.Start(m.Context(), m.Worker); err != nil {
		m.Fatal(err)
	}
	known(m, m.Worker)
	awaitUnit(m, m.Worker)
	reached(m, m.Worker)
	m.Must(first, "clusterctl", "--endpoint", strings.Join(endpoints, ","), "--ca", "/root/ada-ca.crt", "--cert",
		"/root/ada.crt", "--key", "/root/ada.key", "token", "create")
	// As another machine, which never starts.
	m.Must(m.Worker, "unshare", "--mount", "sh", "-c", "systemd-id128 new >/tmp/id && mount --bind /tmp/id /etc/machine-id && clusterd join --data-dir /tmp/other "+token)
}

// whileAControlMachineIsOff gives all three new addresses. The etcd member of the one that was
// off knows nobody, and nobody knows it; its machine only knows the ordinary one.
func whileAControlMachineIsOff(m *controlplane.Moving) {
	off := m.Controls[2]
	keeps(m, off, "around", m.Worker)
	if err := m.Lab.Kill(off); err != nil {
		m.Fatal(err)
	}
	for i, name := range m.Controls {
		if m.Move(name, fmt.Sprint("10.77.0.8", i+1)); name == off {
			if err := m.Lab.Start(m.Context(), off); err != nil {
				m.Fatal(err)
			}
		}
		known(m, name)
		keeps(m, m.Controls[1], "gates", name) // two are a majority only if one knows where the other is
	}
	awaitUnit(m, off)
}

// keeps waits until a machine has another one's address in a list on its disk.
func keeps(m *controlplane.Moving, machine, list, other string) {
	m.Eventually(machine+" keeps the address of "+other, cluster.Soon, func() (string, bool) {
		kept := m.Must(machine, "cat", "/var/lib/clusterd/identity.json")
		_, rest, _ := strings.Cut(kept, `"`+list+`"`)
		addresses, _, _ := strings.Cut(rest, "]")
		return kept, strings.Contains(addresses, `"`+m.At[other]+":")
	})
}

func awaitUnit(m *controlplane.Moving, machine string) {
	m.Eventually("the unit of "+machine+" runs", cluster.Soon, func() (string, bool) {
		seen := m.Show(machine, "steady.service", "ActiveState")["ActiveState"]
		return seen, seen == "active"
	})
}

// toIPv6AndBack has two control machines go ahead, by Address=. The third and the ordinary
// machine follow by themselves, when their interfaces lose the old addresses.
func toIPv6AndBack(m *controlplane.Moving) {
	ahead := m.Controls[:2]
	behind := []string{m.Controls[2], m.Worker}
	all := m.Running()
	four := maps.Clone(m.At)
	six := map[string]string{}
	for _, name := range all {
		six[name] = "fd77::" + name[1:]
	}
	set := func(name, address string) {
		m.Script(name, "mkdir -p /etc/clusterd; printf '[Clusterd]\\nAddress="+address+"\\n' >/etc/clusterd/clusterd.conf; systemctl restart clusterd")
		m.Eventually(name+" is back", time.Minute, func() (string, bool) { return m.Knows(behind[0], name) })
	}
	for _, name := range behind {
		set(name, "eth0")
	}
	for _, way := range []struct {
		from, to               map[string]string
		network, bits, oldBits string
	}{{four, six, "fd77::/64", "/64", "/24"}, {six, four, "10.77.0.0/24", "/24", "/64"}} {
		for _, name := range []string{ahead[0], ahead[1], behind[0]} {
			m.Must(name, "ip", "address", "add", way.to[name]+way.bits, "dev", "eth0")
		}
		for _, name := range ahead {
			m.At[name] = way.to[name]
			set(name, way.network)
		}
		// For the ordinary machine an IPv6 address is so new that the kernel still checks it.
		m.Must(m.Worker, "ip", "address", "add", way.to[m.Worker]+way.bits, "dev", "eth0")
		for _, name := range slices.Concat([]string{m.Worker}, behind[:1], ahead) {
			m.At[name] = way.to[name]
			m.Must(name, "ip", "address", "delete", way.from[name]+way.oldBits, "dev", "eth0")
		}
		known(m, all...)
		for _, name := range behind {
			reached(m, name)
		}
		m.PlacesAUnit()
	}
}

// TestControlMachinesGetOtherAddresses, one while the others go on, then two at once. They
// stay members, and no unit notices.
func TestControlMachinesGetOtherAddresses(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "member-address", Machines: 3})
	c.Ctl("start", c.File("steady.service", "[X-Cluster]\nGlobal=yes\n"+cluster.Sleeper("")))
	at := map[string]string{"m1": "10.77.0.11", "m2": "10.77.0.12", "m3": "10.77.0.13"}
	members := func(followed int) func() (string, bool) {
		return func() (string, bool) {
			r := c.Try("list-machines", "--no-legend", "--fields", "hostname,ip,state,member")
			seen := strings.Join(strings.Fields(r.Stdout), " ")
			all := r.Code == 0
			for m, address := range at {
				all = all && strings.Contains(seen, m+" "+address+" alive true")
			}
			steps := strings.Join(membershipSteps(c, []string{"m1", "m2", "m3"}), "\n")
			return r.String() + steps, all && strings.Count(steps, "follow the address of ") == followed
		}
	}
	c.Eventually("three are control machines", time.Minute, members(0))
	for i, moves := range []map[string]string{{"m2": "10.77.0.92"}, {"m1": "10.77.0.91", "m3": "10.77.0.93"}} {
		before := map[string]string{}
		for m := range at {
			before[m] = c.Identity(m, "steady.service")
		}
		began := time.Now()
		for m, address := range moves {
			if err := c.Lab.SetAddress(m, address); err != nil {
				t.Fatal(err)
			}
			at[m] = address
		}
		c.Eventually("all are members at their new addresses", time.Minute, members(1+2*i))
		t.Logf("%v: members again after %v", moves, time.Since(began).Round(100*time.Millisecond))
		for m, was := range before {
			if is := c.Identity(m, "steady.service"); is != was {
				t.Errorf("after %v the unit of %s was %s, and is %s", moves, m, was, is)
			}
		}
	}
	// Without the third the other two have to reach each other.
	if err := c.Lab.Kill("m2"); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the two that are left decide", time.Minute, func() (string, bool) {
		r := c.Try("start", c.File("late.service", cluster.Sleeper("")))
		return r.String(), r.Code == 0
	})
}

// TestAllGetOtherAddresses at once: one control machine goes on alone, and the others are
// told where it is. No unit stops.
func TestAllGetOtherAddresses(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "all-addresses", Machines: 4})
	c.Ctl("start", c.File("steady.service", "[X-Cluster]\nGlobal=yes\n"+cluster.Sleeper("")))
	controls, _ := controlplane.Roles(c)
	first := controls[0]
	before := map[string]string{}
	for i, m := range c.Running() {
		before[m] = c.Identity(m, "steady.service")
		if err := c.Lab.SetAddress(m, fmt.Sprintf("10.77.0.%d", 201+i)); err != nil {
			t.Fatal(err)
		}
	}
	c.Must(first, "systemctl", "stop", "clusterd")
	told := c.Must(first, "clusterd", "recover", "--yes")
	_, find, said := strings.Cut(told, "unless all addresses have changed: ")
	if !said {
		t.Fatalf("recover doesn't say how the others find this machine: %s", told)
	}
	find, _, _ = strings.Cut(find, "\n")
	c.Must(first, "systemctl", "start", "clusterd")
	for m := range before {
		if m != first {
			c.Must(m, "sh", "-c", "systemctl stop clusterd && "+find+" && systemctl start clusterd")
		}
	}
	c.At = first
	c.Eventually("all are in the cluster again, with three control machines", time.Minute, func() (string, bool) {
		seen := c.Try("list-machines", "--no-legend", "--fields", "ip,state,member").String()
		return seen, strings.Count(seen, "10.77.0.20") == 4 && strings.Count(seen, "alive") == 4 &&
			strings.Count(seen, "true") == 3
	})
	for m, was := range before {
		if is := c.Identity(m, "steady.service"); is != was {
			t.Errorf("the unit of %s was %s, and is %s", m, was, is)
		}
	}
	c.PlacesAUnit()
}
