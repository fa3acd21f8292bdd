package enroll

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
)

// The firewall may be all that keeps another program's site private.
func TestAnotherProgramsPortIsNotOpened(t *testing.T) {
	for firewall, program := range map[string]string{"ufw": "ufw", "firewalld": "firewall-cmd"} {
		for port, opensIngress := range map[string]bool{"80/tcp": false, "443/tcp": false, "8080/tcp": true} {
			c, s := withShell(t, "a")
			s.Program(program, "")
			c.Installed = "0.6.1"
			c.Firewalls = []string{firewall}
			c.Listeners[port] = "nginx"
			p, err := NewPlan(Request{Machines: []*Machine{c.Machine}})
			if err != nil {
				t.Fatal(err)
			}
			succeed(t, p.changes[0].prepare...)
			if strings.Contains(s.Calls(), "clusterd-ingress") != opensIngress || !strings.Contains(s.Calls(), "clusterd\n") {
				t.Errorf("%s, nginx at %s: it has run\n%s", firewall, port, s.Calls())
			}
			if strings.Contains(p.String(), "443/tcp") != opensIngress {
				t.Errorf("%s, nginx at %s: the plan is\n%s", firewall, port, p)
			}
			if warns := strings.Contains(fmt.Sprint(p.Warnings), "are not opened"); warns == opensIngress {
				t.Errorf("%s, nginx at %s: it warns %q", firewall, port, p.Warnings)
			}
		}
	}
}

// clusterd reads its configuration at each start, so that outlasts the flags of init and join.
func TestThePlanAgreesWithTheConfiguration(t *testing.T) {
	for _, c := range []struct{ config, flag, want string }{
		{"", "eth1", "at 10.0.1.1\n"},
		{"Address=eth1", "", "at 10.0.1.1\n"},
		{"Address=10.0.1.0/24", "eth1", "at 10.0.1.1\n"},
		{"Address=eth0", "192.0.2.7", "at 192.0.2.7 (NAT to 10.0.0.1)\n"},
		{"Address=eth0", "eth1", "its configuration has Address=eth0"},
		{"Address=192.0.2.1", "", "its configuration has Address=192.0.2.1"},
		{"AnnounceAddress=192.0.2.7", "", "at 192.0.2.7 (NAT to 10.0.0.1)\n"},
		{"AnnounceAddress=192.0.2.7", "192.0.2.7", "at 192.0.2.7 (NAT to 10.0.0.1)\n"},
		{"Address=eth1\nAnnounceAddress=192.0.2.7", "", "at 192.0.2.7 (NAT to 10.0.1.1)\n"},
		{"AnnounceAddress=10.0.1.1", "", "at 10.0.1.1\n"},
		{"AnnounceAddress=no", "", "at 10.0.0.1\n"},
		{"AnnounceAddress=192.0.2.7", "eth1", "its configuration has AnnounceAddress=192.0.2.7"},
		{"AnnounceAddress=no", "192.0.2.7", "its configuration has AnnounceAddress=no"},
		{"#DataDir=/srv/clusterd", "", "create the cluster"},
		{"DataDir=/var/lib/clusterd/", "", "create the cluster"},
		{"DataDir=/srv/clusterd", "", "its configuration has DataDir=/srv/clusterd"},
	} {
		_, s := withShell(t, "a")
		s.Write("/etc/clusterd/clusterd.conf", "[Clusterd]\n"+c.config+"\n")
		m := inspected(t, s)
		m.Facts = fresh("a").Facts
		wire(m, "192.0.2.1:22", "10.0.0.1:22", "10.0.0.1/24 10.0.1.1/24")
		p, err := NewPlan(Request{Machines: []*Machine{m}, Packages: newScene().Packages, Addresses: map[sshhost.Target]string{{}: c.flag}})
		got := fmt.Sprint(err)
		if err == nil {
			got = p.String()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q, --address %q: want %q, got %s", c.config, c.flag, c.want, got)
		}
	}
}

// Its identity is elsewhere, by a flag or the environment, so it may belong to any cluster.
func TestARunningClusterdWithoutAnIdentityIsRefused(t *testing.T) {
	s := newScene()
	member(s.b, "", "0.3.0")
	if _, err := NewPlan(s.Request); err == nil || !strings.Contains(err.Error(), "b: clusterd runs there") {
		t.Errorf("got %v", err)
	}
}
