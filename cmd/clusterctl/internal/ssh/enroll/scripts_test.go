package enroll

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost/shelltest"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// withShell returns the entry of a fresh machine whose scripts really run.
func withShell(t *testing.T, name string) (*change, *shelltest.Server) {
	m, s, ip := fresh(name), shelltest.New(t), netip.MustParseAddr(ipOf(name))
	m.Shell = s
	return &change{Machine: m, enters: true, address: address{local: ip, public: ip}}, s
}

// inspected is what the next command would find.
func inspected(t *testing.T, s *shelltest.Server) *Machine {
	t.Helper()
	m := &Machine{Shell: s}
	if err := m.inspect(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	return m
}

func succeed(t *testing.T, steps ...step) {
	t.Helper()
	for _, s := range steps {
		if err := s.run(t.Context()); err != nil {
			t.Fatalf("%s: %v", s.text, err)
		}
	}
}

// answers is a cluster that lists what the test says.
type answers struct {
	Cluster
	machines func() ([]api.Machine, error)
	shell    *shelltest.Server
}

func (a answers) Machines(context.Context) ([]api.Machine, error) { return a.machines() }

func (a answers) Token(_ context.Context, _ time.Duration, worker bool) (string, error) {
	return fmt.Sprint("secret for worker=", worker), nil
}

func (a answers) Run(ctx context.Context, _ registry.MachineID, script string) (string, error) {
	return a.shell.Run(ctx, script, nil)
}

func TestTheConfiguredAddressIsFound(t *testing.T) {
	for _, c := range []struct{ name, main, dropIn, want string }{
		{"a comment", "#Address=10.0.0.1\n", "", ""},
		{"another setting", "AnnounceAddress=192.0.2.7\n", "", ""},
		{"spaces", " Address = 10.0.0.1 \n", "", "10.0.0.1"},
		{"tabs", "\tAddress\t=\t10.0.0.1\n", "", "10.0.0.1"},
		{"line ends of Windows", "Address=10.0.0.1\r\n", "", "10.0.0.1"},
		{"a drop-in wins, also without line ends", "Address=10.0.0.1", "Address=10.0.0.2", "10.0.0.2"},
		{"a drop-in resets it", "Address=10.0.0.1\n", "Address=\n", ""},
	} {
		s := shelltest.New(t)
		s.Write("/etc/clusterd/clusterd.conf", "[Clusterd]\n"+c.main)
		if c.dropIn != "" {
			s.Write("/etc/clusterd/clusterd.conf.d/own.conf", "[Clusterd]\n"+c.dropIn)
		}
		if got := inspected(t, s).configured; got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestRulesThatAReloadWouldDropAreFound(t *testing.T) {
	const saved = "public\n  interfaces: \n  services: http ssh\n  ports: 8080/tcp\n  rich rules: \n"
	for _, c := range []struct{ name, running, want string }{
		{"all are saved", saved, ""},
		{"another order, in an active zone", "public (default, active)\n  interfaces: eth0\n  services: ssh http\n", ""},
		{"a port that ends like a saved one", "public\n  ports: 18080/tcp 80/tcp\n", "18080/tcp in the zone public; 80/tcp in the zone public"},
		{"saved for another zone", "work\n  services: ssh\n", "ssh in the zone work"},
		{"a trusted network", "trusted\n  sources: 10.0.0.0/8\n", "10.0.0.0/8 in the zone trusted"},
		{"a rich rule", saved + "\trule service name=\"ssh\" accept\n", `rule service name="ssh" accept in the zone public`},
		{"a ban by fail2ban", saved + "\trule source address=\"192.0.2.9\" reject\n", ""},
	} {
		s := shelltest.New(t)
		s.Write("/run/zones", c.running)
		s.Write("/etc/zones", saved)
		s.Program("systemctl", "")
		s.Program("firewall-cmd", `case $* in *--permanent*) cat /etc/zones ;; *) cat /run/zones ;; esac`)
		if got := strings.Join(inspected(t, s).unsavedRules, "; "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestFirewalldOpensTheClusterOnlyInTheZoneOfItsLink(t *testing.T) {
	for local, want := range map[string]string{
		"192.0.2.1": "external:clusterd external:clusterd-ingress ",
		"10.0.1.1":  "internal:clusterd internal:clusterd-ingress external:clusterd-ingress ",
		"10.0.2.1":  "public:clusterd public:clusterd-ingress external:clusterd-ingress ",
	} {
		c, s := withShell(t, "a")
		wire(c.Machine, "", "", "192.0.2.1/24 10.0.1.1/24 10.0.2.1/24")
		c.address.local = netip.MustParseAddr(local)
		s.Write("/etc/rules", "")
		s.Program("firewall-cmd", `case $1 in
--reload) cat /etc/rules >/run/rules ;;
--get-zone-of-interface=eth0) echo external ;;
--get-zone-of-interface=eth1) echo internal ;;
--get-default-zone) echo public ;;
--permanent) [ -e /run/rules ] && printf '%s ' "${2#--zone=}:${3#--add-service=}" >>/etc/rules ;;
*) echo no zone; exit 2 ;;
esac`)
		succeed(t, firewallStep(c, "firewalld"))
		if got := s.Read("/run/rules"); got != want {
			t.Errorf("at %s: got %q, want %q", local, got, want)
		}
	}
}

func TestOneRefusedRuleFailsTheStep(t *testing.T) {
	for firewall, program := range map[string]string{"ufw": "ufw", "firewalld": "firewall-cmd"} {
		for _, service := range []string{"clusterd", "clusterd-ingress"} {
			c, s := withShell(t, "a")
			s.Program(program, `case $* in *`+service+`) echo unknown service >&2; exit 1 ;; esac`)
			if err := firewallStep(c, firewall).run(t.Context()); fmt.Sprint(err) != "unknown service" {
				t.Errorf("%s refuses %s: got %v", firewall, service, err)
			}
		}
	}
}

func TestTheCertificateLeavesNoKeyBehind(t *testing.T) {
	const writes = `echo cert >"$2.crt"; echo key >"$2.key"; echo ca >"$2-ca.crt"`
	for program, want := range map[string]string{writes: "<nil>", writes + "; echo broken >&2; exit 1": "broken"} {
		c, s := withShell(t, "a")
		p := &Plan{Request: Request{Operator: "ann-laptop"}, founder: c.Machine}
		s.Write("/var/lib/clusterd/pki/"+pki.CAKey, "")
		s.Program("clusterd", program)
		err := p.certificateStep(c).run(t.Context())
		left, _ := filepath.Glob(s.Path("/run/") + "/clusterd-operator*")
		if fmt.Sprint(err) != want || len(left) > 0 || !strings.Contains(s.Calls(), "operator ann-laptop --role admin") {
			t.Errorf("got %v after %q, and %v is left", err, s.Calls(), left)
		}
		if err == nil && fmt.Sprintf("%q", *p.credentials) != `{"cert\n" "key\n" "ca\n"}` {
			t.Errorf("got %q", *p.credentials)
		}
	}
}

func TestTheFounderIsKnownUntilItsFirstHeartbeat(t *testing.T) {
	const ownDropIn = "/etc/clusterd/clusterd.conf.d/own.conf"
	c, s := withShell(t, "a")
	c.Target.User, c.Target.Port, c.address.local = "ann", "2222", netip.MustParseAddr("10.0.0.1")
	p := &Plan{Request: Request{Machines: []*Machine{c.Machine}, Members: 5}, founder: c.Machine}
	s.Write(ownDropIn, "# ours\n")
	s.Program("clusterd", "cat /etc/clusterd/clusterd.conf.d/*.conf >>/run/calls; mkdir -p /var/lib/clusterd/pki; : >/var/lib/clusterd/pki/"+pki.CAKey)
	succeed(t, p.beginStep(c))
	if m := inspected(t, s); m.founder != c.MachineID || m.founderTarget != "ann@a:2222" || m.control {
		t.Errorf("before init: %+v", m)
	}
	succeed(t, p.initStep(c))
	const want = "clusterd init --address 10.0.0.1 --announce-address 192.0.2.1 --members 5\n# ours\n"
	if !strings.Contains(s.Calls(), want) {
		t.Errorf("got %q, want %q", s.Calls(), want)
	}
	succeed(t, finishSteps(c, answers{machines: func() ([]api.Machine, error) { return []api.Machine{listed("a")}, nil }})...)
	if m := inspected(t, s); m.unfinished || !m.control {
		t.Errorf("at the end: %+v", m)
	}
	if s.Read(ownDropIn) == "" {
		t.Error("the administrator's drop-in is gone")
	}
}

func TestAJoinKeepsItsTokenOutOfTheCommandLine(t *testing.T) {
	c, s := withShell(t, "b")
	p := &Plan{Request: Request{Machines: []*Machine{c.Machine}, Worker: true}}
	s.Program("clusterd", "cat >/run/token")
	succeed(t, p.beginStep(c), p.joinStep(c, answers{}))
	if s.Calls() != "clusterd join - --address 192.0.2.2\n" || s.Read("/run/token") != "secret for worker=true" {
		t.Errorf("%q with the input %q", s.Calls(), s.Read("/run/token"))
	}
	if m := inspected(t, s); !m.unfinished || m.founder != "" {
		t.Errorf("before its start: %+v", m)
	}
}

func TestAFailedStartQuotesTheJournal(t *testing.T) {
	s := shelltest.New(t)
	s.Program("systemctl", `[ "$1" != restart ]`)
	s.Program("journalctl", "echo address already in use")
	if _, err := s.Run(t.Context(), startScript, nil); fmt.Sprint(err) != "address already in use" {
		t.Errorf("got %v", err)
	}
}

func TestTheWaitIsForAsManyControlMachinesAsTheClusterWants(t *testing.T) {
	for members, want := range map[int]int{0: 3, 1: 1, 5: 5} {
		s := shelltest.New(t)
		s.Write("/var/lib/clusterd/identity.json", fmt.Sprintf("{\n  \"members\": %d,\n  \"keyPrefix\": \"\"\n}\n", members))
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			promoted := func() int { return 1 + int(time.Since(began)/(5*time.Second)) }
			err := awaitControl(t.Context(), answers{shell: s, machines: func() (all []api.Machine, _ error) {
				if promoted() == 2 {
					return nil, errors.New("no leader")
				}
				for i, name := range strings.Split("abcdefg", "") {
					all = append(all, listed(name))
					if i < promoted() {
						all[i].Member, all[i].Gate = true, ipOf(name)+":7422"
					}
				}
				return all, nil
			}})
			if err != nil || promoted() != want {
				t.Errorf("Members=%d: it waited for %d: %v", members, promoted(), err)
			}
		})
	}
}
