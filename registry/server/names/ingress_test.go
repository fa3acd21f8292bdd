package names

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

func TestRoutedNamesAreFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := listening(t, inside.HostsName)
		expect := func(hosts ...route.Host) {
			t.Helper()
			var want []string
			for _, host := range hosts {
				want = append(want, inside.Digest(host))
			}
			slices.Sort(want)
			if got := l.heard().Ingress; got == nil || !slices.Equal(got.Hosts, want) {
				t.Errorf("got %+v, want %v", got, hosts)
			}
		}
		const site = "[Service]\nExecStart=/bin/web\n[X-Cluster]\nRoutePort=80\nRoute="
		l.submit("a.service", site+"a.example/x a.example/y\n")
		if lines := l.changedLines(l.follower, l.see); len(lines) > 0 {
			t.Errorf("without an ingress, machines get %s", lines)
		}
		l.put(registry.IngressKey, &registry.Ingress{})
		expect("a.example")
		l.submit("b@.service", site+"%i.example\n")
		l.submit("b@one.service", site+"%i.example\n")
		expect("a.example", "one.example")
		l.submit("a.service", site+"c.example allow=192.0.2.0/24\n")
		expect("c.example", "one.example")
		l.submit("a.service", "[Service]\nExecStart=/bin/web\n")
		l.remove(registry.UnitKey("b@one.service"))
		expect()
		if l.remove(registry.IngressKey); l.heard().Ingress != nil || len(l.routed) > 0 {
			t.Errorf("left over: %+v, %v", l.last, l.routed)
		}
	})
}

func TestIngressMachinesAreFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := listening(t, inside.MachinesName)
		expect := func(when, want string) {
			t.Helper()
			if got := l.heard().Ingress; got == nil || strings.Join(got.Addresses, " ") != want {
				t.Errorf("%s: got %+v, want %s", when, got, want)
			}
		}
		l.put(registry.IngressKey, &registry.Ingress{MachineIds: []string{"a", "b"}})
		expect("without machines", "")
		for i, m := range []registry.MachineID{"a", "b", "c"} {
			l.put(registry.MachineKey(m), &registry.Machine{Hostname: string(m), Address: fmt.Sprint("192.0.2.", i+1)})
			l.put(registry.AliveKey(m), &registry.Alive{Incarnation: "boot"})
		}
		expect("those selected", "192.0.2.1 192.0.2.2")
		l.suspect = "a"
		l.checkMachines(l.see)
		expect("gossip misses one", "192.0.2.2")
		l.remove(registry.AliveKey("b"))
		expect("a suspect is better than none", "192.0.2.1")
		l.put(registry.IngressKey, &registry.Ingress{})
		expect("all are selected", "192.0.2.3")
	})
}
