package routes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit"
)

// portsOf lists the ports of each route's ready instances, by machine.
func (c *cluster) portsOf() string {
	table, err := c.Table(c.Context())
	c.must(err)
	var lines []string
	for h := range table.AllHosts {
		for _, r := range h.Routes {
			line := strings.TrimSuffix(string(h.Name), ".test") + r.Path
			for _, in := range r.Instances {
				if in.Ready {
					line += fmt.Sprintf(" %s:%d%s", in.Machine, in.Address.Port(), map[bool]string{true: "s"}[in.HTTPS])
					line += in.ProxyProtocol.String()
				}
			}
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "; ")
}

// listening is the report of an honest machine.
func (a app) listening(c *cluster) func(*registry.Observed) {
	f, err := unit.Parse(string(a.name), a.text())
	c.must(err)
	options, err := f.Options(a.name)
	c.must(err)
	b := &registry.Backend{File: a.file(), Ports: map[uint32]uint32{}}
	for _, port := range slices.Backward(options.Routing().Ports()) {
		if b.Port = uint32(options.Routing().Port); port != 0 {
			b.Port, b.Ports[uint32(port)] = uint32(port), uint32(port)
		}
	}
	return func(o *registry.Observed) { o.Backend = b }
}

const (
	forOffice   = " allow=192.0.2.0/24"
	twoPorts    = "Route=files.test port=90\nRoute=admin.test port=91" + forOffice
	swappedPair = "Route=files.test port=91\nRoute=admin.test port=90" + forOffice
)

// In each row, machine a still runs the old version, and b runs the new one.
func TestEachCopyHasThePortsOfItsVersion(t *testing.T) {
	for _, tt := range []struct{ name, old, next, want string }{
		{"the ports stay", twoPorts, twoPorts, "admin/ a:91 b:91; files/ a:90 b:90"},
		{"they are swapped", twoPorts, swappedPair, "admin/ a:91 b:90; files/ a:90 b:91"},
		{"by RoutePort=", "Route=files.test\nRoute=admin.test port=91" + forOffice, "RoutePort=91\nRoute=files.test\nRoute=admin.test port=80" + forOffice,
			"admin/ a:91 b:80; files/ a:80 b:91"},
		{"a public route takes the default port", "Route=admin.test" + forOffice, "Route=files.test\nRoute=admin.test port=91" + forOffice, "admin/ a:80 b:91; files/ b:80"},
		{"a guarded route takes it", "Route=files.test", "Route=admin.test" + forOffice, "admin/ b:80; files/ a:80"},
		{"a public path comes below a guard", "Route=x.test" + forOffice, "Route=x.test/hook port=90\nRoute=x.test" + forOffice, "x/ a:80 b:80; x/hook b:90"},
		{"a guarded path comes", "Route=x.test", "Route=x.test\nRoute=x.test/admin" + forOffice, "x/ a:80 b:80; x/admin a:80 b:80"},
		{"a path goes", "Route=x.test\nRoute=x.test/api port=90", "Route=x.test", "x/ a:80 b:80; x/api a:90 b:80"},
		{"one that only begins like another", "Route=x.test/apiary port=90", "Route=x.test/api port=90", "x/api b:90; x/apiary a:90"},
		{"a host without options is renamed", "Route=x.test", "Route=y.test", "x/ a:80 b:80; y/ a:80 b:80"},
		{"the program gets HTTPS", "Route=x.test", "Route=x.test port=90 backend=https", "x/ a:80 b:90s"},
		{"a TCP route comes", "Route=x.test", "Route=x.test\nRoute=tcp://:2222 port=22", "x/ a:80 b:80; tcp://:2222/ b:22"},
		{"its program reads PROXY headers", "Route=tcp://:25", "Route=tcp://:25 proxy-protocol=v2", "tcp://:25/ a:25 b:25v2"},
		{"its port changes", "Route=tcp://:25", "Route=tcp://:26 port=25", "tcp://:25/ a:25; tcp://:26/ b:25"},
		{"a redirect gets a port", "Route=x.test\nRoute=y.test redirect=x.test", "Route=x.test\nRoute=y.test port=90", "x/ a:80 b:80; y/ b:90"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				old, next := web1.with(tt.old), web1.with(tt.next+"\n[Service]\nEnvironment=VERSION=2").on("b")
				c.write(append(old.submitted(), old.assigned(registry.Target_LAUNCHED), old.reported(old.listening(c)))...)
				c.portsOf()
				c.write(next.submitted(func(u *registry.Unit) {
					u.Rollout = &registry.Rollout{Generation: 1, Before: &registry.UnitVersion{File: old.file()}}
				})...)
				c.write(next.assigned(registry.Target_LAUNCHED), next.reported(next.listening(c)))
				if got := c.portsOf(); got != tt.want {
					t.Errorf("got %q, want %q", got, tt.want)
				}
				c.write(next.on("a").assigned(registry.Target_LAUNCHED), next.on("a").reported(old.listening(c)))
				if got := c.portsOf(); got != tt.want {
					t.Errorf("the old run, with the next file written: got %q, want %q", got, tt.want)
				}
			})
		})
	}
}

func TestReportedPortsMustFitTheFile(t *testing.T) {
	type ports = map[uint32]uint32
	run := func(flags string) string {
		return twoPorts + "\n[Service]\nExecStart=\nExecStart=/usr/bin/nsrun run " + flags + " app"
	}
	const refused = "admin/; files/ ! its machine reports "
	other := web2.with(swappedPair)
	for _, tt := range []struct {
		name, keys string
		report     *registry.Backend
		want       string
	}{
		{"a report with only one port", "Route=x.test", &registry.Backend{Port: 80}, "x/ a:80"},
		{"another port", "Route=x.test", &registry.Backend{Port: 22}, "x/ ! its machine reports the port 22,"},
		{"swapped ports", twoPorts, &registry.Backend{Port: 90, Ports: ports{90: 91, 91: 90}}, refused + "the port 91,"},
		{"one port for all routes", twoPorts, &registry.Backend{Port: 91}, refused + "the port 0,"},
		{"more than 16 bits", twoPorts, &registry.Backend{Port: 90, Ports: ports{90: 90, 91: 1<<16 + 91}}, refused + "the port 65627,"},
		{"a further port", twoPorts, &registry.Backend{Port: 22, Ports: ports{22: 22, 90: 90, 91: 91}}, "admin/ a:91; files/ a:90"},
		{"published ports", run("-p 8090-8091:90-91"), &registry.Backend{Port: 8090, Ports: ports{90: 8090, 91: 8091}}, "admin/ a:8091; files/ a:8090"},
		{"the wrong one of them", run("-p 8090-8091:90-91"), &registry.Backend{Port: 8091, Ports: ports{90: 8091, 91: 8091}}, refused + "the port 8091,"},
		{"published twice", run("-p 192.0.2.9:70:90 -p 71:90 -p 72:91"), &registry.Backend{Port: 71, Ports: ports{90: 71, 91: 72}}, "admin/ a:72; files/ a:71"},
		{"free ports", run("-p 90 -p 70-79:91"), &registry.Backend{Port: 32768, Ports: ports{90: 32768, 91: 75}}, "admin/ a:75; files/ a:32768"},
		{"outside their range", run("-p 90 -p 70-79:91"), &registry.Backend{Port: 32768, Ports: ports{90: 32768, 91: 22}}, refused + "the port 22,"},
		{"all are published", run("-P"), &registry.Backend{Port: 32768, Ports: ports{90: 32768, 91: 32769}}, "admin/ a:32769; files/ a:32768"},
		{"a member outside its network", run("--network n.network"), &registry.Backend{Port: 90, Ports: ports{90: 90, 91: 91}}, refused + "the port 90,"},
		{"on another network", run("--network n.network"), &registry.Backend{Port: 90, Network: "o.network"}, refused + `the network "o.network",`},
		{"the file of another unit", twoPorts, &registry.Backend{File: other.file(), Port: 90, Ports: ports{90: 90, 91: 91}}, "admin/; files/ ! it runs a version that the cluster store lacks"},
		{"a version after the backup", "Route=x.test", &registry.Backend{File: "lost", Port: 80}, "x/ a:80"},
		{"that has several ports", "Route=x.test", &registry.Backend{File: "lost", Port: 80, Ports: ports{90: 90}}, "x/ ! it runs a version that the cluster store lacks"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, a := newCluster(t), web1.with(tt.keys)
				c.write(append(a.submitted(), other.stored(), a.assigned(registry.Target_LAUNCHED), a.reported(func(o *registry.Observed) { o.Backend = tt.report }))...)
				got := c.portsOf()
				if b, _ := ingressstatus.BackendsOf(c.see(c.cache.View())).Get(a.name, "a"); b.Unusable {
					got += " ! " + b.Why
				}
				if !strings.HasPrefix(got, tt.want) {
					t.Errorf("got %q, want %q", got, tt.want)
				}
			})
		})
	}
}

func TestTableFollowsTheChecksOfAddresses(t *testing.T) {
	reached := func(m registry.MachineID, endpoint string) registry.Op {
		return put(registry.ReachedKey(m), &registry.Reached{Endpoint: endpoint})
	}
	inShop(t, func(c *cluster, f *follower) {
		c.write(reached("a", "192.0.2.1:7421"), reached("b", "192.0.2.2:7421"), put(registry.AddressChecksKey, &registry.Reached{}))
		c.expect(f, "nothing")
		c.write(machineAt("b", "192.0.2.9"))
		c.expect(f, onlyOne)
		c.write(reached("b", "192.0.2.9:7421"))
		c.expect(f, onlyOne+" web@2=.9:80")
	})
}
