package ingress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/lab"
)

// routedNetworks is a cluster of two ingress machines. All units run on m2, so m1 is a guest.
type routedNetworks struct{ netprobe.Overlay }

//test:systemd the proxy's user is known by the owner of its runtime directory
func TestIngressOnNetworks(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "guests", Machines: 2}))
	c.InstallCaller()
	c.Ctl("ingress", "enable")
	route := func(host string) string {
		return cluster.Pinned("m2") + "Route=" + host + ".example.org\nRoutePort=7000\n"
	}
	dir := c.DirWith(map[string]string{
		"shop.network":     netprobe.OverlayNetwork + "Internal=yes\n",
		"front.container":  netprobe.Member("shop.network", "/caller serve %N", route("shop")),
		"db.container":     netprobe.Member("shop.network", "/caller serve %N", cluster.Pinned("m2")),
		"blog.network":     netprobe.OverlayNetwork,
		"public.container": netprobe.Member("blog.network", "/caller serve %N", "PublishPort=7000:7000\n"+route("blog")),
	})
	c.Ctl("apply", "--yes", "--set", "routed", dir)
	for _, step := range []struct {
		name string
		do   func(routedNetworks)
	}{
		{"only the proxy reaches only routed ports", routedNetworks.onlyProxyReaches},
		{"a guest is limited by the receiver", routedNetworks.receiverLimitsGuest},
		{"published ports", routedNetworks.proxyReachesPublishedPort},
		{"a firewall reload", routedNetworks.outlivesReload},
		{"the guest leaves", routedNetworks.guestLeaves},
	} {
		if !t.Run(step.name, func(t *testing.T) {
			step.do(routedNetworks{netprobe.Overlay{Cluster: cluster.New(t, c.Lab), Dir: dir}})
		}) {
			return
		}
	}
}

// asProxy is the command that runs testdata/caller as the proxy's user.
func asProxy(args ...string) []string {
	const script = `exec setpriv --reuid "$(stat -Lc %u /run/clusterd-ingress)" /var/lib/caller "$@"`
	return append([]string{"sh", "-c", script, "sh"}, args...)
}

// proxyReaches returns the address at which a unit sees the proxy of a machine.
func (r routedNetworks) proxyReaches(machine, address, unit string) (seenAs string) {
	r.Helper()
	r.Eventually(fmt.Sprintf("the proxy's user on %s reaches %s at %s", machine, unit, address), 2*cluster.Soon, func() (string, bool) {
		out, _ := r.On(machine, asProxy("brief", "tcp", address)...)
		var ok bool
		seenAs, ok = strings.CutPrefix(out, unit+" ")
		return out, ok
	})
	return seenAs
}

func (r routedNetworks) fails(machine string, argv ...string) {
	r.Helper()
	if out, _ := r.On(machine, argv...); !strings.HasPrefix(out, "failed:") {
		r.Errorf("on %s, %s: %s", machine, argv, out)
	}
}

func (r routedNetworks) onlyProxyReaches() {
	front, db := r.AddressOf("front"), r.AddressOf("db")
	for _, m := range r.Running() {
		if seenAs := r.proxyReaches(m, front, "front"); !strings.HasSuffix(seenAs, ".1") {
			r.Errorf("the member sees the proxy of %s as %s, want its gateway", m, seenAs)
		}
		r.fails(m, asProxy("brief", "tcp", db)...)
		r.fails(m, asProxy("brief", "udp", front)...)
		r.fails(m, "/var/lib/caller", "brief", "tcp", front)
	}
	r.Eventually("the member's closed connections have ended", cluster.Soon, func() (string, bool) {
		states := r.Must("m2", cluster.InContainer("front", "netstat", "-tn")...)
		return states, !strings.Contains(states, "LAST_ACK")
	})
}

// receiverLimitsGuest gives the guest a container that the cluster has not placed.
func (r routedNetworks) receiverLimitsGuest() {
	const script = "/caller tcp $0; /caller brief tcp $1"
	out, _ := r.On("m1", "nsrun", "run", "--quiet", "--rm", "--network=shop.network", "-v", "/var/lib/caller:/caller:ro", "busybox", "sh", "-c", script, r.AddressOf("front"), r.AddressOf("db"))
	if routed, other, _ := strings.Cut(out, "\n"); !strings.HasPrefix(routed, "front ") || !strings.HasPrefix(other, "failed:") {
		r.Errorf("want an answer from the routed member only:\n%s", out)
	}
}

func (r routedNetworks) proxyReachesPublishedPort() {
	r.Must("m2", "sh", "-c", "ufw allow from fd00:38::1 to any port 7000") // IPv6 callers reach a proxy on the machine
	r.Must("m1", "ip", "address", "add", "fd00:38::1/64", "dev", "eth0", "nodad")
	r.Must("m2", "ip", "address", "add", "fd00:38::2/64", "dev", "eth0", "nodad")
	for _, m := range r.Running() {
		r.proxyReaches(m, r.MachineCalled("m2").Address, "public")
		r.proxyReaches(m, "fd00:38::2", "public")
	}
}

// outlivesReload reloads under a connection that is in use.
func (r routedNetworks) outlivesReload() {
	front := r.AddressOf("front")
	const script = `exec 3<>/dev/tcp/$0/7000; for i in {1..300}; do echo $i >&3; read -r answer <&3 || exit 1; echo "$answer"; [ ! -e /run/enough ] || { echo kept; exit; }; sleep 0.1; done`
	user := r.Must("m1", "stat", "-Lc", "%u", "/run/clusterd-ingress")
	r.Must("m1", "sh", "-c", `echo "$0" >/run/talk`, strings.Replace(script, "$0", front, 1))
	r.Must("m1", "systemd-run", "--unit=talk", "setpriv", "--reuid", user, "bash", "/run/talk")
	r.Says("m1", "talk", "front ")
	r.Everywhere("sh", "-c", "nft list ruleset >/dev/null && nft flush ruleset")
	for _, m := range r.Running() {
		r.proxyReaches(m, front, "front")
	}
	r.Must("m1", "touch", "/run/enough")
	r.Says("m1", "talk", "kept")

	signal := func(name string) { r.Must("m1", "systemctl", "kill", "-s", name, "nsrun-firewall.service") }
	defer signal("CONT")
	signal("STOP")
	r.Must("m1", "nft", "flush", "ruleset")
	// The call would also fail for want of a route for the answer, so count what leaves.
	r.Must("m1", "nft", `table ip spy { chain out { type filter hook postrouting priority 500; oifname "clusterd-wg" tcp flags syn counter; }; }`)
	r.fails("m1", "/var/lib/caller", "brief", "tcp", front)
	if counted := r.Must("m1", "sh", "-c", "nft list table ip spy && nft delete table ip spy"); !strings.Contains(counted, "packets 0 ") {
		r.Errorf("root's packets have entered the tunnel:\n%s", counted)
	}
}

func (r routedNetworks) guestLeaves() {
	r.Ctl("destroy", "front", "public")
	r.Eventually("m1 has nothing of an overlay network", cluster.Soon, func() (string, bool) {
		seen := r.Must("m1", "sh", "-c", netprobe.Traces)
		return seen, seen == ""
	})
}
