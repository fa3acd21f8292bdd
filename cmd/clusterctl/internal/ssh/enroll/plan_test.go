package enroll

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func idOf(name string) registry.MachineID { return registry.MachineID(strings.Repeat(name, 32)) }

// ipOf is 192.0.2.1 for a, and so on.
func ipOf(name string) string { return fmt.Sprint("192.0.2.", name[0]-'a'+1) }

// fresh is a server that suits.
func fresh(name string) *Machine {
	m := &Machine{Target: sshhost.Target{Host: name}, Facts: sshhost.Facts{
		MachineID: idOf(name), BootID: name, Hostname: name, System: "Debian", Systemd: 252, Arch: "amd64", Format: "deb",
		FreeBytes: 1 << 30, Uplink: "eth0", Listeners: map[string]string{"22/tcp": "sshd"},
	}}
	return wire(m, ipOf(name)+":22", ipOf(name)+":22", ipOf(name)+"/32")
}

// wire sets what ssh dials, where it arrives, and the addresses of eth0, eth1 and so on.
func wire(m *Machine, dialed, arrived, links string) *Machine {
	m.Dialed, m.Addresses = nil, nil
	for a := range strings.FieldsSeq(dialed) {
		m.Dialed = append(m.Dialed, netip.MustParseAddrPort(a))
	}
	m.Login.Server, _ = netip.ParseAddrPort(arrived)
	for i, link := range strings.Fields(links) {
		for a := range strings.SplitSeq(link, ",") {
			m.Addresses = append(m.Addresses, sshhost.Address{Link: fmt.Sprint("eth", i), Prefix: netip.MustParsePrefix(a)})
		}
	}
	return m
}

func listed(name string) api.Machine {
	return api.Machine{ID: idOf(name), Hostname: name, Address: ipOf(name), State: api.StateAlive, Software: "0.6.1"}
}

// scene is a request for the machines a and b.
type scene struct {
	Request
	a, b *Machine
}

func newScene() *scene {
	s := &scene{a: fresh("a"), b: fresh("b")}
	s.Machines = []*Machine{s.a, s.b}
	s.Packages = sshhost.Packages{{Version: "0.6.1", Arch: "amd64", Format: "deb"}}
	return s
}

// client gives the client the cluster c1, with these machines.
func (s *scene) client(names ...string) {
	s.Cluster = "c1"
	for _, name := range names {
		s.Listed = append(s.Listed, listed(name))
	}
}

func member(m *Machine, cluster, version string) {
	m.Cluster, m.JoinedAs, m.Installed, m.Active = cluster, m.MachineID, version, true
	m.Listeners["7421/tcp"] = "clusterd"
}

func TestThePlanShowsEveryChange(t *testing.T) {
	s := newScene()
	s.Members, s.a.Firewalls, s.a.Lacks = 5, []string{"ufw"}, []string{"btrfs-progs", "restic"}
	s.b.Login.User, s.b.Login.SudoPassword, s.b.Installed = "ann", true, "0.3.0"
	s.Operator = "ann-laptop"
	wire(s.b, "192.0.2.2:22", "10.0.0.2:22", "10.0.0.2/24")
	const want = `a: a, Debian, amd64
  install clusterd 0.6.1
  install btrfs-progs, restic from the system's repositories
  open in ufw: 7421/tcp 7422/tcp 7423/tcp 7424/tcp 7424/udp 7425/udp 7427/tcp 7428/tcp 80/tcp 443/tcp
  create the cluster at 192.0.2.1, with Members=5
  start clusterd, also at each boot
  make the admin certificate ann-laptop for this computer, since sudo asks for a password
b: b, Debian, amd64
  install clusterd 0.6.1 in place of 0.3.0
  join the cluster at 192.0.2.2 (NAT to 10.0.0.2)
  start clusterd, also at each boot
b may get the cluster's keys and a copy of its cluster store, with all secrets; --worker prevents that
`
	if p, err := NewPlan(s.Request); err != nil || p.String() != want {
		t.Errorf("got %v\n%v", err, p)
	}
}

func TestRefusals(t *testing.T) {
	for want, arrange := range map[string]func(*scene){
		"b: Ubuntu 22.04 has systemd 249": func(s *scene) {
			s.b.System = "Ubuntu 22.04"
			s.b.Systemd = 249
		},
		"b: systemd is not its init system":     func(s *scene) { s.b.Systemd = 0 },
		"b: its architecture is armhf":          func(s *scene) { s.b.Arch = "armhf" },
		"b: there is no .deb package for arm64": func(s *scene) { s.b.Arch = "arm64" },
		"b: Debian has neither apt nor dnf":     func(s *scene) { s.b.Format = "" },
		"b: clusterd 0.3.0 is too old": func(s *scene) {
			s.b.Arch = "arm64"
			s.b.Installed = "0.3.0"
		},
		"of disk are free":                 func(s *scene) { s.b.FreeBytes-- },
		"b: the kernel uses port 7425/udp": func(s *scene) { s.b.Listeners["7425/udp"] = "the kernel" },
		"b: java uses port 7421/tcp": func(s *scene) {
			s.b.Listeners["7421/tcp"] = "java"
			s.b.Installed = "0.6.1"
		},
		"b: its clock differs":                       func(s *scene) { s.b.clockOffset = 61 * time.Second },
		"b: it has no machine id":                    func(s *scene) { s.b.MachineID = "uninitialized" },
		"b: it has no address":                       func(s *scene) { wire(s.b, "127.0.0.1:22", "127.0.0.1:22", "") },
		"b: it is the same machine as a":             func(s *scene) { s.b.Facts = s.a.Facts },
		"b: it has the machine id of a":              func(s *scene) { s.b.MachineID, s.b.Hostname = s.a.MachineID, "a" },
		"b: it has the host name A, as a does":       func(s *scene) { s.b.Hostname = "A" },
		"b: it would have the address 192.0.2.1":     func(s *scene) { s.b.announced = "192.0.2.1" },
		"b: a reload of firewalld would drop 22/tcp": func(s *scene) { s.b.unsavedRules = []string{"22/tcp"} },
		"a: a worker can't create a cluster":         func(s *scene) { s.Worker = true },
		"b: it belongs to another cluster, c2": func(s *scene) {
			s.client("c")
			member(s.b, "c2", "0.6.1")
		},
		"b: it belongs to another cluster, c3": func(s *scene) {
			member(s.a, "c2", "0.6.1")
			member(s.b, "c3", "0.6.1")
		},
		"b: it belongs to cluster c2, which is not": func(s *scene) {
			member(s.b, "c2", "0.6.1")
			s.b.control = true
		},
		"a: it is not a control machine": func(s *scene) {
			member(s.a, "c2", "0.6.1")
			member(s.b, "c2", "0.6.1")
		},
		"b: it is a clone of a member": func(s *scene) {
			s.client("c")
			member(s.b, "c1", "0.6.1")
			s.b.JoinedAs = idOf("c")
		},
		"machine b (alive) has the same machine id": func(s *scene) { s.client("b") },
		"machine c (alive) has the same host name": func(s *scene) {
			s.client("c")
			s.b.Hostname = "c"
		},
		"machine c (alive) has the same address": func(s *scene) {
			s.client("c")
			s.Listed[0].Address = ipOf("b")
		},
		"was creating its cluster on root@c": func(s *scene) {
			s.b.founder = idOf("c")
			s.b.founderTarget = "root@c"
		},
		"b: it has the identity of c": func(s *scene) {
			s.client("c")
			s.Listed[0].Boot, s.b.MachineID = "c", idOf("c")
			member(s.b, "c1", "0.6.1")
		},
	} {
		s := newScene()
		arrange(s)
		if _, err := NewPlan(s.Request); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("want only %q, got %v", want, err)
		}
	}
}

func TestPlans(t *testing.T) {
	for _, c := range []struct {
		name          string
		arrange       func(*scene)
		want, warning string // the first word of each line; a part of the warnings
	}{
		{"one, then two more", func(s *scene) { s.client("c") }, "a: install join start b: install join start", ""},
		{"an interrupted command has chosen b", func(s *scene) { s.a.founder = idOf("b") }, "a: install join start b: install create start", ""},
		{"an older member is not upgraded", func(s *scene) { s.client("a"); member(s.a, "c1", "0.3.0") }, "a: no b: install join start", "a: it keeps clusterd 0.3.0"},
		{"a newer member is not downgraded", func(s *scene) {
			s.client("a")
			member(s.a, "c1", "0.7.0")
		}, "a: no b: install join start", ""},
		{"nor is a new machine", func(s *scene) { s.a.Installed = "0.7.0" }, "a: create start b: install join start", "a: it keeps clusterd 0.7.0, which is newer"},
		{"the cluster has another version", func(s *scene) { s.client("c"); s.Listed[0].Software = "0.3.0" }, "a: install join start b: install join start", "and c runs 0.3.0"},
		{"the installation has used up disk", func(s *scene) {
			s.a.Installed = "0.6.1"
			s.a.FreeBytes = 800 << 20
		}, "a: create start b: install join start", ""},
		{"a web server runs", func(s *scene) { s.a.Listeners["80/tcp"] = "nginx" }, "a: install create start b: install join start", "a: nginx uses port 80/tcp"},
		{"a removed machine", func(s *scene) {
			s.client("c")
			member(s.a, "c1", "0.6.1")
		}, "a: join start b: install join start", ""},
		{"--members comes too late", func(s *scene) { s.client("c"); s.Members = 5 }, "a: install join start b: install join start", "--members is ignored"},
		{"--worker comes too late", func(s *scene) {
			s.client("a")
			member(s.a, "c1", "0.6.1")
			s.Worker = true
		}, "a: no b: install join start", "keeps its role"},
		{"--keep-firewall", func(s *scene) {
			s.KeepFirewall, s.a.Firewalls, s.a.unsavedRules = true, []string{"firewalld"}, []string{"ssh"}
		}, "a: install create start b: install join start", ""},
		{"a stopped member keeps its firewall", func(s *scene) {
			s.client("a")
			member(s.a, "c1", "0.6.1")
			s.a.Active, s.a.Firewalls = false, []string{"ufw"}
		}, "a: start b: install join start", ""},
		{"a second laptop needs no package", func(s *scene) {
			member(s.a, "c1", "0.6.1")
			member(s.b, "c1", "")
			s.Packages, s.b.control, s.b.Login.SudoPassword, s.a.FreeBytes = nil, true, true, 0
			s.Operator = "ann-laptop"
		}, "a: no b: make", ""},
	} {
		s := newScene()
		c.arrange(s)
		p, err := NewPlan(s.Request)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		var words []string
		for line := range strings.Lines(p.String()) {
			if !strings.Contains(line, "may get the cluster's keys") {
				words = append(words, strings.Fields(line)[0])
			}
		}
		if got := strings.Join(words, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		if got := strings.Join(p.Warnings, "\n"); !strings.Contains(got, c.warning) || (got == "") != (c.warning == "") {
			t.Errorf("%s: warns %q, want %q", c.name, got, c.warning)
		}
	}
}

// At home, a router's hairpin may give the laptop's packets the public address as their source.
func TestTheAddressThatSSHComesFromIsNotAnnounced(t *testing.T) {
	for _, c := range []struct{ name, client, links, flag, want string }{
		{"from outside", "198.51.100.9", "10.0.0.1/24", "", "192.0.2.1 (NAT to 10.0.0.1) <nil>"},
		{"through a hairpin", "192.0.2.1", "10.0.0.1/24", "", "10.0.0.1 <nil>"},
		{"it is asked for", "192.0.2.1", "10.0.0.1/24", "192.0.2.1", "would cut ssh off"},
		{"from the machine itself", "10.0.0.1", "10.0.0.1/24", "10.0.0.1", "10.0.0.1 <nil>"},
	} {
		m := wire(fresh("a"), "192.0.2.1:22", "10.0.0.1:22", c.links)
		m.Login.Client = netip.MustParseAddr(c.client)
		a, err := Request{Machines: []*Machine{m}, Addresses: map[sshhost.Target]string{{}: c.flag}}.chooseAddress(m)
		if got := fmt.Sprint(a, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestAddresses(t *testing.T) {
	const public, private, six = "192.0.2.1:22", "10.0.0.1:22", "[2001:db8::1]:22"
	for _, c := range []struct{ name, dialed, arrived, links, member, flag, want string }{
		{"public and private", public, public, "192.0.2.1/32 10.0.0.1/24", "", "", "192.0.2.1"},
		{"ssh over the private link", private, private, "192.0.2.1/32 10.0.0.1/24", "", "", "10.0.0.1"},
		{"1:1 NAT", public, private, "10.0.0.1/24", "", "", "192.0.2.1 (NAT to 10.0.0.1)"},
		{"NAT, and ssh over IPv6", six + " " + public, six, "10.0.0.1/24,2001:db8::1/64", "", "", "192.0.2.1 (NAT to 10.0.0.1)"},
		{"a forwarded port", "192.0.2.1:2222", private, "10.0.0.1/24", "", "", "10.0.0.1"},
		{"a local tunnel", "127.0.0.1:22", "127.0.0.1:22", "10.0.0.1/24 172.17.0.1/16", "", "", "10.0.0.1"},
		{"a jump host", "", private, "192.0.2.1/32 10.0.0.1/24", "", "", "10.0.0.1"},
		{"a proxy before a public address", "192.0.2.9:22", public, "192.0.2.1/32", "", "", "192.0.2.1"},
		{"a VPN client with placeholders in DNS", "198.18.0.7:22", private, "10.0.0.1/24", "", "", "10.0.0.1"},
		{"a real network in their range", "198.19.0.7:22", "198.19.0.7:22", "10.0.0.1/24 198.19.0.7/24", "", "", "198.19.0.7"},
		{"no iproute2", private, private, "", "", "", "10.0.0.1"},
		{"both families", six, six, "192.0.2.1/32,2001:db8::1/64", "", "", "192.0.2.1"},
		{"only IPv6 is public", six, six, "10.0.0.1/24,2001:db8::1/64", "", "", "2001:db8::1"},
		{"IPv6 beside a carrier's NAT", six, six, "100.64.0.1/32,2001:db8::1/64", "", "", "2001:db8::1"},
		{"the cluster uses IPv6", public, public, "192.0.2.1/32,2001:db8::1/64", "2001:db8:1::1", "", "2001:db8::1"},
		{"the cluster uses the private link", public, public, "192.0.2.1/32 10.0.0.1/24", "10.0.0.9", "", "10.0.0.1"},
		{"the cluster is behind the same NAT", public, private, "10.0.0.1/24", "10.0.0.9", "", "10.0.0.1"},
		{"a floating address in the subnet", private, private, "10.0.0.7/24,10.0.0.1/24", "10.0.0.9", "", "10.0.0.1"},
		{"a link is named", public, public, "192.0.2.1/32 10.0.0.1/24", "", "eth1", "10.0.0.1"},
		{"a network is named", public, private, "10.0.0.1/32", "", "10.0.0.0/8", "10.0.0.1"},
		{"an own address is named", public, public, "192.0.2.1/32 10.0.0.1/24", "", "a=10.0.0.1", "10.0.0.1"},
		{"a public address is named", "", private, "10.0.0.1/24", "", "a=192.0.2.7", "192.0.2.7 (NAT to 10.0.0.1)"},
		{"a missing link", public, public, "192.0.2.1/32", "", "eth7", "refused"},
		{"a loopback address", public, public, "192.0.2.1/32", "", "a=127.0.0.1", "refused"},
		{"another host", public, public, "192.0.2.1/32", "", "b=eth0", "refused"},
	} {
		m := wire(fresh("a"), c.dialed, c.arrived, c.links)
		choices, wrong := ParseAddresses(strings.Fields(c.flag), []sshhost.Target{m.Target})
		r := Request{Machines: []*Machine{m}, Addresses: choices}
		if c.member != "" {
			r.Listed = []api.Machine{{Address: c.member}}
		}
		got := "refused"
		if a, err := r.chooseAddress(m); err == nil && wrong == nil {
			got = a.String()
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestHasControlMachines(t *testing.T) {
	kinds := map[rune]api.Machine{
		'C': {State: api.StateAlive, Member: true, Gate: "gate"},
		's': {State: api.StateAlive, Member: true}, // its API is starting
		'o': {State: api.StateAlive},
		'w': {State: api.StateAlive, Choice: api.Worker},
		'r': {State: api.StateSilent}, // it restarts as a control machine
		'd': {State: api.StateDead},
	}
	for text, want := range map[string]bool{
		"3C": true, "3Co": true, "3Coo": false, "3CCo": false, "3CCs": false, "3CCCoo": true, "1Coo": true,
		"3Cow": true, "3Cod": true, "5CCCo": true, "5CCCoo": false, "3ooo": true,
		"3Cro": false, "3CCr": false, "3soo": false, "3CCCr": true,
	} {
		var all []api.Machine
		for _, kind := range text[1:] {
			all = append(all, kinds[kind])
		}
		if got := hasControlMachines(all, int(text[0]-'0')); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}
