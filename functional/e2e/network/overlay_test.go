package network

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/lab"
)

// callerPayload is in each call of testdata/caller.
const callerPayload = "swordfish-in-clear-text"

const overlayWeb = "HealthCmd=test ! -e /tmp/sick && netstat -ltn | grep -q :7000\nHealthStartPeriod=1m\nHealthInterval=1s\nHealthRetries=1\nNotify=healthy\n[X-Cluster]\nInstances=4\nMinAvailable=3\nUpdateSettle=1\n"

// TestOverlayNetwork has nothing configured but what an installation has. A capture of all
// packets between the machines runs throughout.
func TestOverlayNetwork(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "overlay", Machines: 3}))
	c.InstallCaller()
	netprobe.ForbidClearText(c, callerPayload)
	dir := c.DirWith(map[string]string{
		"shop.network":         netprobe.OverlayNetwork,
		"client.container":     netprobe.Member("shop.network", "sleep infinity", cluster.Pinned("m1")),
		"shopdb.container":     netprobe.Member("shop.network", "/caller serve %N", "NetworkAlias=db\n"+cluster.Pinned("m2")),
		"web@.container":       netprobe.Member("shop.network", "/caller serve %N", overlayWeb),
		"blog.network":         netprobe.OverlayNetwork + "Internal=yes\n",
		"blogclient.container": netprobe.Member("blog.network", "sleep infinity", cluster.Pinned("m1")),
		"blogdb.container":     netprobe.Member("blog.network", "/caller serve %N", "NetworkAlias=db\n"+cluster.Pinned("m2")),
	})
	for _, step := range []struct {
		name string
		do   func(netprobe.Overlay)
	}{
		{"unused", leavesNoTrace},
		{"members reach each other", membersReachEachOther},
		{"nobody else reaches them", nobodyElseReachesThem},
		{"a plain service joins", plainServiceJoins},
		{"only healthy instances get calls", onlyHealthyGetCalls},
		{"an update fails no call", updateFailsNoCall},
		{"clusterd stops", outlivesClusterd},
		{"a firewall reload", outlivesFirewallReload},
		{"the tunnel restarts", outlivesTunnelRestart},
		{"a blocked port", namesBlockedPort},
		{"a narrow path", followsNarrowPath},
		{"bad subnets", refusesBadSubnets},
		{"a power cut", resetsCallsToLostMachine},
		{"a new key and address", followsReturningMachine},
		{"a machine is removed", dropsRemovedMachine},
		{"destroyed", destroyedLeavesNoTrace},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(netprobe.Overlay{Cluster: cluster.New(t, c.Lab), Dir: dir}) }) {
			return // each step begins where the one before ended
		}
	}
}

// reachesAll waits until the client reaches the database and each web server.
func reachesAll(o netprobe.Overlay) {
	o.Helper()
	o.Reaches("client", "db", "shopdb")
	for i := 1; i <= 4; i++ {
		o.Reaches("client", fmt.Sprintf("%d.web", i), fmt.Sprintf("web@%d", i))
	}
}

// answerers returns who answers twelve calls to web, each once and in order.
func answerers(o netprobe.Overlay) string {
	o.Helper()
	return o.Must("m1", cluster.InContainer("client", "sh", "-c", `for i in $(seq 12); do /caller tcp web; done | cut -d' ' -f1 | sort -u | xargs`)...)
}

// resolve returns the address that a name has for the client.
func resolve(o netprobe.Overlay, name string) string {
	o.Helper()
	fields := strings.Fields(o.Must("m1", cluster.InContainer("client", "nslookup", "-type=a", name)...))
	return fields[len(fields)-1]
}

func leavesNoTrace(o netprobe.Overlay) {
	for _, m := range o.Running() {
		o.Eventually(m+" has nothing of an overlay network", cluster.Soon, func() (string, bool) {
			seen := o.Must(m, "sh", "-c", netprobe.Traces)
			return seen, seen == ""
		})
	}
}

func membersReachEachOther(o netprobe.Overlay) {
	o.Ctl("apply", "--yes", "--set", "overlay", o.Dir)
	perMachine := map[string]int{}
	for _, s := range o.Active("web@*") {
		perMachine[s.Hostname]++
	}
	if len(perMachine) != 3 {
		o.Fatalf("want four instances apart, on three machines: %v", perMachine)
	}
	reachesAll(o)
	for _, name := range []string{"shopdb", "shopdb.cluster.internal", "systemd-shopdb", o.AddressOf("shopdb")} {
		o.Reaches("client", name, "shopdb")
	}
	o.Reaches("blogclient", "db", "blogdb")
	got := o.Call("client", "tcp", "db")
	if want := "shopdb " + o.AddressOf("client"); got != want {
		o.Errorf("the database sees the call as %q, want %q", got, want)
	}
	if got := answerers(o); got != "web@1 web@2 web@3 web@4" {
		o.Errorf("calls to web are answered by %s", got)
	}
	if got := o.Must("m2", cluster.InContainer("shopdb", "/caller", "tcp", "db")...); !strings.HasPrefix(got, "shopdb ") {
		o.Errorf("the database calls its own name: %s", got)
	}
	listed := o.Ctl("network", "list", "shop")
	for _, want := range []string{"shopdb.service", o.AddressOf("shopdb"), resolve(o, "web")} {
		if !strings.Contains(listed, want) {
			o.Errorf("network list has no %s:\n%s", want, listed)
		}
	}
	o.Ctl("network", "check", "shop")
}

// nobodyElseReachesThem tries the database's own address and its service address. The calls run
// side by side, because one that is dropped takes as long as its caller waits.
func nobodyElseReachesThem(o netprobe.Overlay) {
	script := func(program string) string {
		return fmt.Sprintf(`for to in %s %s; do for protocol in tcp udp; do %s $protocol $to & done; done; wait`, o.AddressOf("shopdb"), resolve(o, "db"), program)
	}
	inside := script("/caller brief")
	outside := script("/var/lib/caller brief")
	if out := o.Must("m1", cluster.InContainer("client", "sh", "-c", inside)...); strings.Count(out, "shopdb ") != 4 {
		o.Fatalf("want four answers to a member:\n%s", out)
	}
	fails := func(who, out string) {
		o.Helper()
		if strings.Count(out, "failed:") != 4 {
			o.Errorf("want four failed calls of %s:\n%s", who, out)
		}
	}
	for machine, other := range map[string]string{"m1": "blogclient", "m2": "blogdb"} {
		fails("another network on "+machine, o.Must(machine, cluster.InContainer(other, "sh", "-c", inside)...))
		fails("the default bridge on "+machine,
			o.Must(machine, "nsrun", "run", "--rm", "-v", "/var/lib/caller:/caller:ro", "busybox", "sh", "-c", inside))
		fails("a program of "+machine, o.Must(machine, "sh", "-c", outside))
	}
	o.Beside("ip route add 10.48.0.0/12 via " + o.MachineCalled("m2").Address)
	defer o.Beside("ip route del 10.48.0.0/12")
	fails("a neighbour with a route", o.Beside(script(filepath.Join(o.Lab.Dir("m2"), "lib/caller")+" brief")))
}

func plainServiceJoins(o netprobe.Overlay) {
	o.Ctl("start", o.File("plain.service", "[Service]\nDynamicUser=yes\nExecStartPre=/var/lib/caller tcp db\nExecStart=/var/lib/caller serve %N\n"+cluster.Pinned("m3")+"Network=shop.network\n"))
	o.Says("m3", "plain.service", "shopdb ")
	o.Reaches("client", "plain", "plain")
	o.Ctl("destroy", "plain")
}

func onlyHealthyGetCalls(o netprobe.Overlay) {
	machine := o.Active("web@2")["web@2.service"].Hostname
	o.Must(machine, cluster.InContainer("web@2", "touch", "/tmp/sick")...)
	o.Eventually("web@2 gets no calls", cluster.Soon, func() (string, bool) {
		seen := answerers(o)
		return seen, seen == "web@1 web@3 web@4"
	})
	for _, protocol := range []string{"tcp", "udp"} {
		if got := o.Call("client", protocol, "2.web"); !strings.Contains(got, "connection refused") {
			o.Errorf("a call by %s to a name without a healthy instance: %s", protocol, got)
		}
	}
	o.Must(machine, cluster.InContainer("web@2", "rm", "/tmp/sick")...)
	o.Reaches("client", "2.web", "web@2")
}

// updateFailsNoCall updates web servers that exit at once when they are told to stop.
func updateFailsNoCall(o netprobe.Overlay) {
	const listensLate = "sh -c 'sleep 1; exec /caller serve %N'" // as any server can on a busy machine
	address := resolve(o, "web")
	before := o.Identities(o.Active("web@*"))
	err := os.WriteFile(filepath.Join(o.Dir, "web@.container"),
		[]byte(netprobe.Member("shop.network", listensLate, "Environment=VERSION=2\n"+overlayWeb)), 0o644)
	if err != nil {
		o.Fatal(err)
	}
	o.FailsNoCall("web", func() { o.Ctl("apply", "--yes", "--set", "overlay", o.Dir) })
	if o.Identities(o.Active("web@*")) == before {
		o.Errorf("the web servers were not restarted: %s", before)
	}
	if now := resolve(o, "web"); now != address {
		o.Errorf("web had the address %s, and has %s", address, now)
	}
}

// outlivesClusterd stops all of them, so the registry is away, too.
func outlivesClusterd(o netprobe.Overlay) {
	o.FailsNoCall("db", func() {
		o.Everywhere("systemctl", "stop", "clusterd")
		o.Everywhere("systemctl", "restart", "clusterd-overlay", "clusterd-names")
		reachesAll(o)
		o.Everywhere("systemctl", "start", "--no-block", "clusterd")
		o.AwaitAlive()
	})
	reachesAll(o)
}

func destroyedLeavesNoTrace(o netprobe.Overlay) {
	o.Ctl("destroy", "--yes", "--set", "overlay")
	leavesNoTrace(o)
	o.Eventually("no network is left", cluster.Soon, func() (string, bool) {
		seen := o.Ctl("network", "list", "--no-legend")
		return seen, seen == ""
	})
}
