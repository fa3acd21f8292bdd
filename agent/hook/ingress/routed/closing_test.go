package routed

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/service/closed"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// assign starts the unit again, as a definition that is closed by default.
func (m *machine) assign(t *testing.T, text string, guarded hook.Ports) {
	l, err := container.Load(web, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	u := hook.Unit{Name: web, Source: []byte(text), Loaded: *l, ClosesPorts: true, GuardedPorts: guarded}
	if err := m.Notify(t.Context(), hook.Starting, u); err != nil {
		t.Fatal(err)
	}
}

func TestPortsBehindGuardsAreClosed(t *testing.T) {
	const image = "[Container]\nImage=web\n"
	shared := &Container{PID: 7, ID: "c1", SharesBridge: true}
	publishes := func(isUnaddressed bool) *Container {
		outside := netip.MustParseAddrPort("0.0.0.0:8091")
		return &Container{PID: 7, ID: "c1", Published: []Published{{91, outside, isUnaddressed}}}
	}
	for _, c := range []struct {
		name, file          string
		in                  *Container
		before, afterListen string
	}{
		{"a plain service", service, nil, "{[91] [] }", "{[91] [] }"},
		{"published without an address", image + "PublishPort=8091:91\n", publishes(true), "{[8091] [91] }", "{[8091] [] }"},
		{"published for everybody", image + "PublishPort=0.0.0.0:8091:91\n", publishes(false), "{[] [91] }", "{[] [] }"},
		{"also on a network", image + "Network=bridge\nNetwork=a.network\n", shared, "{[] [91] }", "{[] [91] }"},
		{"on the shared bridge", image, shared, "{[] [91] }", "{[] [91] }"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, c.file+twoRoutes, c.in, "", Controls{})
			m.Closer = Closer{closed.Directory(t.TempDir()), func() error { return nil }}
			m.IsOfOthers = func(uint16, unit.Name) bool { return false }
			expect := func(when, want string) {
				if got := fmt.Sprint(m.Closer.Directory.Get(web)); got != want {
					t.Errorf("%s, %s: got %s, want %s", c.name, when, got, want)
				}
			}
			m.assign(t, c.file+twoRoutes, hook.PortsOf([]uint32{91}))
			expect("before its start", c.before)
			m.listens = "0" + bothListen
			if c.in != nil {
				m.listens = "7" + bothListen
			}
			m.backend()
			expect("while it serves", c.afterListen)
			m.assign(t, c.file+twoRoutes, "")
			_ = m.Notify(t.Context(), hook.Done, hook.Unit{Name: web, ClosesPorts: true})
			expect("without the guard", "{[] [] }")
		})
	}
}

func TestRouteNeitherReachesNorClosesThePortOfAnotherProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, service+twoRoutes, nil, "0"+bothListen, Controls{})
		m.Closer = Closer{closed.Directory(t.TempDir()), func() error { return nil }}
		m.IsOfOthers = func(port uint16, _ unit.Name) bool { return port == 91 }
		m.assign(t, service+twoRoutes, hook.PortsOf([]uint32{91}))
		m.backend()
		m.reported(ListenMax + lookMax)
		if got := m.backend(); !strings.HasPrefix(got, "0 another program of the machine listens on port 91") {
			t.Errorf("the backend is %s", got)
		}
		if got := m.Closer.Directory.Get(web); !got.IsEmpty() {
			t.Errorf("%v is closed", got)
		}
	})
}

func TestInterruptedStopOpensNoPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, service+twoRoutes, nil, "", Controls{})
		m.Closer = Closer{closed.Directory(t.TempDir()), func() error { return nil }}
		m.assign(t, service+twoRoutes, hook.PortsOf([]uint32{91}))
		interrupted, cancel := context.WithCancel(t.Context())
		cancel()
		_ = m.Notify(interrupted, hook.Stopped, hook.Unit{Name: web}) // which can't fail
		if m.Closer.Directory.Get(web).IsEmpty() {
			t.Error("the port is open, although the unit may still run")
		}
		_ = m.Notify(t.Context(), hook.Stopped, hook.Unit{Name: web})
		if got := m.Closer.Directory.Get(web); !got.IsEmpty() {
			t.Errorf("%v is closed after a whole stop", got)
		}
	})
}

func TestAdoptedUnitIsClosedBetweenItsRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := &Container{PID: 7, ID: "c1", SharesBridge: true}
		m := newMachine(t, "[Container]\nImage=web\n"+twoRoutes, in, "7"+bothListen, Controls{})
		m.Closer = Closer{closed.Directory(t.TempDir()), func() error { return nil }}
		clear(m.access) // as after Adopt
		m.backend()
		run := hook.Run{Started: m.started, IsAssigned: true, ClosesPorts: true}
		run.GuardedPorts = hook.PortsOf([]uint32{91})
		m.Expose(web, run)
		m.Ended(web)
		if got := fmt.Sprint(m.Closer.Directory.Get(web)); got != "{[] [91] }" {
			t.Errorf("%s is closed", got)
		}
	})
}
