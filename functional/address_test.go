package functional

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// roles waits for three control machines, and returns them and the others.
func (c *cluster) roles() (controls, ordinary []string) {
	c.Helper()
	c.eventually("three are control machines", time.Minute, func() (string, bool) {
		var err error
		controls, _, err = c.members("m1")
		return fmt.Sprint(controls, err), len(controls) == 3
	})
	return controls, slices.DeleteFunc(c.running(), func(m string) bool { return slices.Contains(controls, m) })
}

// moving is a cluster whose machines get other addresses, with a unit on each.
type moving struct {
	*cluster
	controls []string
	worker   string
	at       map[string]string // addresses, by machine
}

func newMoving(c *cluster) *moving {
	c.Helper()
	c.ctl("start", c.file("steady.service", "[X-Cluster]\nGlobal=yes\n"+sleeper("")))
	controls, ordinary := c.roles()
	m := &moving{cluster: c, controls: controls, worker: ordinary[0], at: map[string]string{}}
	for _, name := range c.running() {
		m.at[name] = "10.77.0.1" + name[1:]
	}
	return m
}

func (m *moving) move(machine, address string) {
	m.Helper()
	if err := m.lab.SetAddress(machine, address); err != nil {
		m.Fatal(err)
	}
	m.at[machine] = address
}

// knows says whether one machine lists others as alive at their addresses.
func (m *moving) knows(by string, machines ...string) (string, bool) {
	r := m.with("", by).try("list-machines", "--no-legend", "--fields", "hostname,ip,state")
	lines := strings.Split(r.stdout, "\n")
	for _, name := range machines {
		if !slices.ContainsFunc(lines, func(l string) bool { return slices.Equal(strings.Fields(l), []string{name, m.at[name], "alive"}) }) {
			return by + ": " + r.String(), false
		}
	}
	return "", r.code == 0
}

// known waits until all control machines that run know where some are.
func (m *moving) known(machines ...string) {
	m.Helper()
	for _, by := range m.running() {
		if !slices.Contains(m.controls, by) {
			continue // it may not list them
		}
		m.eventually(fmt.Sprint(by, " knows where ", machines, " are"), time.Minute, func() (string, bool) { return m.knows(by, machines...) })
	}
}

// undisturbed checks that the units go on through a change, and clusterd doesn't fail.
func (m *moving) undisturbed(what string, change func()) {
	m.Helper()
	look := func() map[string]string {
		seen := map[string]string{}
		for _, name := range m.running() {
			failures := m.must(name, "sh", "-c", "journalctl -u clusterd | grep -c 'Failed with result' || true")
			seen[name] = "unit " + m.identity(name, "steady.service") + ", failures of clusterd " + failures
		}
		return seen
	}
	before := look()
	change()
	if after := look(); !maps.Equal(before, after) {
		m.Errorf("%s:\nbefore %v\nafter  %v", what, before, after)
	}
}

// reached waits until a machine is reached at its address: by the cluster, and by a program
// that compares the certificate with the address, as Prometheus does.
func (m *moving) reached(machine string) {
	m.Helper()
	if out := m.ctl("exec", "--machine", machine, "steady.service", "--", "hostname"); strings.TrimSpace(out) != machine {
		m.Errorf("a program on %s says that it is on %q", machine, out)
	}
	m.eventually("curl trusts "+machine+" at its address", soon, func() (string, bool) {
		out, code := m.on(m.controls[0], "curl", "-fsS", "-o", "/dev/null", "--noproxy", "*", "--cacert", "/root/ada-ca.crt", "--cert", "/root/ada.crt", "--key", "/root/ada.key",
			"https://"+net.JoinHostPort(m.at[machine], "7421")+"/metrics")
		return out, code == 0
	})
}

// TestAMachineGetsAnotherAddress, while it runs and while it is off, and so do control
// machines meanwhile. Then all change to IPv6, and back.
func TestAMachineGetsAnotherAddress(t *testing.T) {
	takeTurn(t)
	m := newMoving(ownCluster(t, lab.Options{Name: "address", Machines: 4}))
	m.script(m.controls[0], "cd /root; clusterd operator ada --role admin")
	m.undisturbed("a machine gets another address", func() {
		m.move(m.worker, "10.77.0.99")
		m.known(m.worker)
		m.reached(m.worker)
	})
	m.whileOneIsOff()
	m.whileAControlMachineIsOff()
	m.undisturbed("to IPv6 and back", m.toIPv6AndBack)
}

// whileOneIsOff moves two of three control machines, and gives the machine that was off the
// address of the first. That machine, a token and an operator only know the old addresses.
func (m *moving) whileOneIsOff() {
	first := m.controls[0]
	token := strings.TrimSpace(m.with("", first).ctl("token", "create"))
	var endpoints []string
	for _, name := range m.controls {
		endpoints = append(endpoints, "https://"+m.at[name]+":7421")
	}
	if err := m.lab.Kill(m.worker); err != nil {
		m.Fatal(err)
	}
	was := m.at[first]
	m.undisturbed("control machines get other addresses", func() {
		for i, name := range m.controls[:2] {
			m.move(name, fmt.Sprint("10.77.0.9", i+1))
			m.known(name)
			m.reached(name)
		}
	})
	m.move(m.worker, was)
	if err := m.lab.Start(m.Context(), m.worker); err != nil {
		m.Fatal(err)
	}
	m.known(m.worker)
	m.awaitUnit(m.worker)
	m.reached(m.worker)
	m.must(first, "clusterctl", "--endpoint", strings.Join(endpoints, ","), "--ca", "/root/ada-ca.crt", "--cert", "/root/ada.crt", "--key", "/root/ada.key", "token", "create")
	// As another machine, which never starts.
	m.must(m.worker, "unshare", "--mount", "sh", "-c", "systemd-id128 new >/tmp/id && mount --bind /tmp/id /etc/machine-id && clusterd join --data-dir /tmp/other "+token)
}

// whileAControlMachineIsOff gives all three new addresses. The etcd member of the one that was
// off knows nobody, and nobody knows it; its machine only knows the ordinary one.
func (m *moving) whileAControlMachineIsOff() {
	off := m.controls[2]
	m.keeps(off, "around", m.worker)
	if err := m.lab.Kill(off); err != nil {
		m.Fatal(err)
	}
	for i, name := range m.controls {
		if m.move(name, fmt.Sprint("10.77.0.8", i+1)); name == off {
			if err := m.lab.Start(m.Context(), off); err != nil {
				m.Fatal(err)
			}
		}
		m.known(name)
		m.keeps(m.controls[1], "gates", name) // two are a majority only if one knows where the other is
	}
	m.awaitUnit(off)
}

// keeps waits until a machine has another one's address in a list on its disk.
func (m *moving) keeps(machine, list, other string) {
	m.eventually(machine+" keeps the address of "+other, soon, func() (string, bool) {
		kept := m.must(machine, "cat", "/var/lib/clusterd/identity.json")
		_, rest, _ := strings.Cut(kept, `"`+list+`"`)
		addresses, _, _ := strings.Cut(rest, "]")
		return kept, strings.Contains(addresses, `"`+m.at[other]+":")
	})
}

func (m *moving) awaitUnit(machine string) {
	m.eventually("the unit of "+machine+" runs", soon, func() (string, bool) {
		seen := m.show(machine, "steady.service", "ActiveState")["ActiveState"]
		return seen, seen == "active"
	})
}

// toIPv6AndBack has two control machines go ahead, by Address=. The third and the ordinary
// machine follow by themselves, when their interfaces lose the old addresses.
func (m *moving) toIPv6AndBack() {
	ahead, behind, all := m.controls[:2], []string{m.controls[2], m.worker}, m.running()
	four, six := maps.Clone(m.at), map[string]string{}
	for _, name := range all {
		six[name] = "fd77::" + name[1:]
	}
	set := func(name, address string) {
		m.script(name, "mkdir -p /etc/clusterd; printf '[Clusterd]\\nAddress="+address+"\\n' >/etc/clusterd/clusterd.conf; systemctl restart clusterd")
		m.eventually(name+" is back", time.Minute, func() (string, bool) { return m.knows(behind[0], name) })
	}
	for _, name := range behind {
		set(name, "eth0")
	}
	for _, way := range []struct {
		from, to               map[string]string
		network, bits, oldBits string
	}{{four, six, "fd77::/64", "/64", "/24"}, {six, four, "10.77.0.0/24", "/24", "/64"}} {
		for _, name := range []string{ahead[0], ahead[1], behind[0]} {
			m.must(name, "ip", "address", "add", way.to[name]+way.bits, "dev", "eth0")
		}
		for _, name := range ahead {
			m.at[name] = way.to[name]
			set(name, way.network)
		}
		// For the ordinary machine an IPv6 address is so new that the kernel still checks it.
		m.must(m.worker, "ip", "address", "add", way.to[m.worker]+way.bits, "dev", "eth0")
		for _, name := range slices.Concat([]string{m.worker}, behind[:1], ahead) {
			m.at[name] = way.to[name]
			m.must(name, "ip", "address", "delete", way.from[name]+way.oldBits, "dev", "eth0")
		}
		m.known(all...)
		for _, name := range behind {
			m.reached(name)
		}
		m.placesAUnit()
	}
}

// TestControlMachinesGetOtherAddresses, one while the others go on, then two at once. They
// stay members, and no unit notices.
func TestControlMachinesGetOtherAddresses(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "member-address", Machines: 3})
	c.ctl("start", c.file("steady.service", "[X-Cluster]\nGlobal=yes\n"+sleeper("")))
	at := map[string]string{"m1": "10.77.0.11", "m2": "10.77.0.12", "m3": "10.77.0.13"}
	members := func(followed int) func() (string, bool) {
		return func() (string, bool) {
			r := c.try("list-machines", "--no-legend", "--fields", "hostname,ip,state,member")
			seen := strings.Join(strings.Fields(r.stdout), " ")
			all := r.code == 0
			for m, address := range at {
				all = all && strings.Contains(seen, m+" "+address+" alive true")
			}
			steps := strings.Join(c.membershipSteps([]string{"m1", "m2", "m3"}), "\n")
			return r.String() + steps, all && strings.Count(steps, "follow the address of ") == followed
		}
	}
	c.eventually("three are control machines", time.Minute, members(0))
	for i, moves := range []map[string]string{{"m2": "10.77.0.92"}, {"m1": "10.77.0.91", "m3": "10.77.0.93"}} {
		before := map[string]string{}
		for m := range at {
			before[m] = c.identity(m, "steady.service")
		}
		began := time.Now()
		for m, address := range moves {
			if err := c.lab.SetAddress(m, address); err != nil {
				t.Fatal(err)
			}
			at[m] = address
		}
		c.eventually("all are members at their new addresses", time.Minute, members(1+2*i))
		t.Logf("%v: members again after %v", moves, time.Since(began).Round(100*time.Millisecond))
		for m, was := range before {
			if is := c.identity(m, "steady.service"); is != was {
				t.Errorf("after %v the unit of %s was %s, and is %s", moves, m, was, is)
			}
		}
	}
	// Without the third the other two have to reach each other.
	if err := c.lab.Kill("m2"); err != nil {
		t.Fatal(err)
	}
	c.eventually("the two that are left decide", time.Minute, func() (string, bool) {
		r := c.try("start", c.file("late.service", sleeper("")))
		return r.String(), r.code == 0
	})
}

// TestAllGetOtherAddresses at once: one control machine goes on alone, and the others are
// told where it is. No unit stops.
func TestAllGetOtherAddresses(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "all-addresses", Machines: 4})
	c.ctl("start", c.file("steady.service", "[X-Cluster]\nGlobal=yes\n"+sleeper("")))
	controls, _ := c.roles()
	first := controls[0]
	before := map[string]string{}
	for i, m := range c.running() {
		before[m] = c.identity(m, "steady.service")
		if err := c.lab.SetAddress(m, fmt.Sprintf("10.77.0.%d", 201+i)); err != nil {
			t.Fatal(err)
		}
	}
	c.must(first, "systemctl", "stop", "clusterd")
	told := c.must(first, "clusterd", "recover", "--yes")
	_, find, said := strings.Cut(told, "unless all addresses have changed: ")
	if !said {
		t.Fatalf("recover doesn't say how the others find this machine: %s", told)
	}
	find, _, _ = strings.Cut(find, "\n")
	c.must(first, "systemctl", "start", "clusterd")
	for m := range before {
		if m != first {
			c.must(m, "sh", "-c", "systemctl stop clusterd && "+find+" && systemctl start clusterd")
		}
	}
	c.at = first
	c.eventually("all are in the cluster again, with three control machines", time.Minute, func() (string, bool) {
		seen := c.try("list-machines", "--no-legend", "--fields", "ip,state,member").String()
		return seen, strings.Count(seen, "10.77.0.20") == 4 && strings.Count(seen, "alive") == 4 && strings.Count(seen, "true") == 3
	})
	for m, was := range before {
		if is := c.identity(m, "steady.service"); is != was {
			t.Errorf("the unit of %s was %s, and is %s", m, was, is)
		}
	}
	c.placesAUnit()
}
