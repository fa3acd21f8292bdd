package routed

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/unit"
)

const (
	service    = "[Service]\nExecStart=/bin/web\n"
	twoRoutes  = "[X-Cluster]\nRoute=files.test port=90\nRoute=admin.test port=91 password=admins\n"
	bothListen = " [::]:90 [::]:91"
)

func TestSeveralPorts(t *testing.T) {
	const image = "[Container]\nImage=web\n"
	member := &Container{PID: 7, Overlays: []unit.Network{"a.network"}, Exposed: []uint16{90, 91}}
	published := func(first, second string) *Container {
		return &Container{PID: 7, ID: "c1", Published: []Published{
			{Inside: 90, Outside: netip.MustParseAddrPort(first)}, {Inside: 91, Outside: netip.MustParseAddrPort(second)},
		}}
	}
	for _, c := range []struct {
		name, file    string
		in            *Container
		listens, want string
	}{
		{"a plain service", service + twoRoutes, nil, "0" + bothListen, "90 map[90:90 91:91]"},
		{"with a default port", service + twoRoutes + "Route=web.test\nRoutePort=99\n", nil, "0 [::]:99" + bothListen, "99 map[90:90 91:91]"},
		{"a default port that no route uses", service + twoRoutes + "RoutePort=99\n", nil, "0" + bothListen, "90 map[90:90 91:91]"},
		{"the machine's network", image + "Network=host\n" + twoRoutes, &Container{PID: 7}, "7" + bothListen, "90 map[90:90 91:91]"},
		{"a member", image + "Network=a.network\n" + twoRoutes, member, "7" + bothListen, "90 map[90:90 91:91] a.network"},
		{"a joined service", service + twoRoutes + "Network=a.network\n", member, "7" + bothListen, "90 map[90:90 91:91] a.network"},
		{"published crosswise", image + "PublishPort=91:90\nPublishPort=90:91\n" + twoRoutes,
			published("0.0.0.0:91", "0.0.0.0:90"), "7" + bothListen, "91 map[90:91 91:90]"},
		{"ports that nsrun chose", image + "PublishPort=90-91\n" + twoRoutes,
			published("0.0.0.0:32769", "0.0.0.0:32768"), "7" + bothListen, "32769 map[90:32769 91:32768]"},
		{"one is published elsewhere", image + "PublishPort=90\nPublishPort=192.0.2.2:91:91\n" + twoRoutes, published("0.0.0.0:90", "192.0.2.2:91"), "7" + bothListen,
			"90 map[90:90 91:91] by unit"},
		{"none is published", image + twoRoutes, &Container{PID: 7, ID: "c1"}, "7" + bothListen, "90 map[90:90 91:91] by unit"},
		{"the route names loopback", service + "[X-Cluster]\nRoute=a.test port=127.0.0.1:90\n", nil, "0 127.0.0.1:90", "90 map[90:90] by unit"},
		{"port= names the outer port", image + "PublishPort=90\nPublishPort=91:81\n" + twoRoutes, published("0.0.0.0:90", "0.0.0.0:91"), "7" + bothListen,
			"0 port=91 is a port of the machine, and not the container's; write port=81"},
		{"one doesn't listen", service + twoRoutes, nil, "0 [::]:90", "0 nothing listens on port 91; give its route"},
		{"one is on loopback", service + twoRoutes, nil, "0 [::]:90 127.0.0.1:91", "0 the program listens on port 91 only at 127.0.0.1"},
		{"a route without port= doesn't guess", image + "Network=a.network\n" + twoRoutes + "Route=web.test\n",
			member, "7" + bothListen, "0 Route= needs one port"},
		{"a redirect needs no port", service + twoRoutes + "Route=www.test redirect=files.test\n", nil, "0" + bothListen, "90 map[90:90 91:91]"},
		{"only a redirect", service + "[X-Cluster]\nRoute=www.test redirect=files.test\n", nil, "", "none"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t, c.file, c.in, c.listens, Controls{})
				m.backend()
				m.reported(ListenMax + lookMax)
				if got := m.backend(); !strings.HasPrefix(got, c.want) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}

func TestRunKeepsItsPortsAndItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, swapped := service+twoRoutes, service+strings.NewReplacer("90", "91", "91", "90").Replace(twoRoutes)
		m := newMachine(t, first, nil, "0 [::]:90", Controls{func() []string { return []string{"bbbbc"} }, control})
		expect := func(when, text string) {
			t.Helper()
			if r, _ := m.Expose(web, hook.Run{Started: m.started}); r.Backend.File != string(unit.HashOf([]byte(text))) || len(r.Backend.Ports) != 2 {
				t.Errorf("%s: %v", when, r.Backend)
			}
		}
		if got := m.backend() + m.reported(time.Minute); got != "0" {
			t.Errorf("with one of two ports: %s", got)
		}
		m.mu.Lock()
		m.listens = "0" + bothListen
		m.mu.Unlock()
		m.reported(lookMax)
		expect("both listen", first)
		m.write(t, web, swapped)
		m.Drain(t.Context(), web)
		expect("drained, with the next file written", first)
		m.started = time.Now()
		expect("the next run", swapped)
	})
}
