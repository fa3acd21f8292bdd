package network

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
)

// The steps of TestOverlayNetwork in which something breaks.

// underCalls runs do while calls to the database go on, for the capture to see. They may fail.
func underCalls(o netprobe.Overlay, unit string, do func()) {
	o.Helper()
	o.Background(unit, "load", "db")
	defer o.Must("m1", "systemctl", "stop", unit)
	o.Says("m1", unit, "answered:")
	do()
	reachesAll(o)
}

func outlivesFirewallReload(o netprobe.Overlay) {
	underCalls(o, "reload", func() {
		for range 3 {
			o.Everywhere("nft", "flush", "ruleset")
		}
	})
	staysClosedWithoutRules(o)
	machineReachesPublishedPort(o)
}

// machineReachesPublishedPort also calls the member's own address, as the proxy for IPv6 callers does.
func machineReachesPublishedPort(o netprobe.Overlay) {
	o.Ctl("start", o.File("public.container",
		netprobe.Member("shop.network", "/caller serve %N", "PublishPort=7000:7000\n"+cluster.Pinned("m2"))))
	defer o.Ctl("destroy", "public")
	for _, address := range []string{"127.0.0.1", o.MachineCalled("m2").Address, o.AddressOf("public")} {
		o.Eventually("m2 reaches the published port at "+address, cluster.Soon, func() (string, bool) {
			out, _ := o.On("m2", "/var/lib/caller", "brief", "tcp", address)
			return out, strings.HasPrefix(out, "public ")
		})
	}
}

// staysClosedWithoutRules prolongs the moment after a reload in which nsrun's table is missing.
func staysClosedWithoutRules(o netprobe.Overlay) {
	db := o.AddressOf("shopdb")
	service := resolve(o, "db")
	signal := func(name string) { o.Must("m2", "systemctl", "kill", "-s", name, "nsrun-firewall.service") }
	defer reachesAll(o)
	defer signal("CONT")
	signal("STOP")
	o.Must("m2", "nft", "flush", "ruleset")
	for _, protocol := range []string{"tcp", "udp"} {
		if out, _ := o.On("m2", "/var/lib/caller", "brief", protocol, db); !strings.HasPrefix(out, "failed:") {
			o.Errorf("a program of m2 calls the database by %s: %s", protocol, out)
		}
	}
	if out := o.Must("m2", cluster.InContainer("shopdb", "nslookup", "-type=a", "db")...); !strings.Contains(out,
		service) {
		o.Errorf("a member on m2 does not resolve db to %s:\n%s", service, out)
	}
	if tables := o.Must("m2", "nft", "list", "tables"); strings.Contains(tables+"\n", "nsrun\n") {
		o.Errorf("nsrun's table was back before the calls ended:\n%s", tables)
	}
}

func outlivesTunnelRestart(o netprobe.Overlay) {
	underCalls(o, "restart", func() {
		// With the kernel's WireGuard, there is no such service.
		o.Everywhere("sh", "-c", "ip -details link show clusterd-wg | grep -qw wireguard || systemctl try-restart clusterd-tunnel")
		o.Reaches("client", "db", "shopdb")
		o.Must("m1", "ip", "link", "delete", "clusterd-wg")
	})
}

// doctorSays waits until doctor has a text about the cluster.
func doctorSays(o netprobe.Overlay, text string) {
	o.Helper()
	o.Eventually("doctor says "+text, 2*cluster.Soon, func() (string, bool) {
		r := o.Try("doctor")
		return r.String(), strings.Contains(r.Stdout, text)
	})
}

func namesBlockedPort(o netprobe.Overlay) {
	o.Must("m2", "nft", "table ip test { chain in { type filter hook input priority 0; udp dport 7425 drop; }; }")
	if r := o.Try("network", "check", "shop"); r.Code != 1 || !strings.Contains(r.Stdout+r.Stderr, "7425") {
		o.Errorf("network check names no port: %v", r)
	}
	doctorSays(o, "7425")
	o.Must("m2", "nft", "delete table ip test")
	reachesAll(o)
}

// followsNarrowPath has a path that drops large packets in silence, while both ends say 1500.
func followsNarrowPath(o netprobe.Overlay) {
	o.Beside("ip link set v-m2 mtu 1400")
	defer o.Beside("ip link set v-m2 mtu 1500")
	o.Everywhere("systemctl", "restart", "clusterd-overlay") // it would probe again within a minute
	doctorSays(o, "MTU")
	o.Must("m1", cluster.InContainer("client", "/caller", "bulk", "db", "4")...)
}

func refusesBadSubnets(o netprobe.Overlay) {
	o.Must("m3", "ip", "route", "add", "10.99.0.0/16", "dev", "lo")
	defer o.Must("m3", "ip", "route", "delete", "10.99.0.0/16")
	for name, bad := range map[string]struct{ subnet, why string }{
		"routed": {"10.99.1.0/24", "10.99.0.0/16"},
		"taken":  {"10.48.0.0/12", "overlaps"},
	} {
		o.Ctl("submit", o.File(name+".network", netprobe.OverlayNetwork+"Subnet="+bad.subnet+"\n"))
		o.Try("start", "--no-block", o.File(name+".container",
			netprobe.Member(name+".network", "sleep infinity", cluster.Pinned("m3"))))
		o.Eventually("explain says why "+name+" is not placed", cluster.Soon, func() (string, bool) {
			r := o.Try("explain", name)
			return r.String(), strings.Contains(r.Stdout, bad.why) && strings.Contains(r.Stdout, "Subnet=") &&
				strings.Contains(cluster.Summary(o.Units(name)), "pending")
		})
		o.Ctl("destroy", name, name+".network")
	}
}

// webOn returns the number of a web server on a machine.
func webOn(o netprobe.Overlay, machine string) string {
	o.Helper()
	for name, s := range o.Active("web@*") {
		if s.Hostname == machine {
			return strings.TrimSuffix(strings.TrimPrefix(name, "web@"), ".service")
		}
	}
	o.Fatalf("no web server is on %s", machine)
	return ""
}

// resetsCallsToLostMachine has an idle connection and a UDP flow to an instance that moves.
func resetsCallsToLostMachine(o netprobe.Overlay) {
	n := webOn(o, "m3")
	address := resolve(o, n+".web")
	o.Background("hold", "hold", n+".web")
	o.Background("flow", "flow", n+".web")
	defer o.Must("m1", "systemctl", "stop", "flow")
	o.Says("m1", "hold", "web@"+n)
	o.Says("m1", "flow", "web@"+n)
	o.CutPower("m3")
	o.Eventually("the connection is reset", 2*cluster.Soon, func() (string, bool) {
		seen := o.Journal("m1", "hold")
		return seen, strings.Contains(seen, "connection reset")
	})
	reachesAll(o)
	if now := resolve(o, n+".web"); now != address {
		o.Errorf("%s.web had the address %s, and has %s", n, address, now)
	}
	o.Eventually("the UDP flow is answered again", cluster.Soon, func() (string, bool) {
		seen := o.Journal("m1", "flow")
		return seen, strings.Contains(seen, "nobody") && strings.LastIndex(seen, "web@"+n) > strings.LastIndex(seen, "nobody")
	})
}

// followsReturningMachine boots m3, which gives it a new key, and then changes its address.
func followsReturningMachine(o netprobe.Overlay) {
	if err := o.Lab.Start(o.Context(), "m3"); err != nil {
		o.Fatal(err)
	}
	o.AwaitAlive()
	o.Ctl("start", o.File("late.container", netprobe.Member("shop.network", "/caller serve %N", cluster.Pinned("m3"))))
	o.Reaches("client", "late", "late")
	if err := o.Lab.SetAddress("m3", "10.77.0.33"); err != nil {
		o.Fatal(err)
	}
	o.Reaches("client", "late", "late")
	o.Eventually("m3 has its new address", 2*cluster.Soon, func() (string, bool) {
		seen := o.MachineCalled("m3").Address
		return seen, seen == "10.77.0.33"
	})
	o.AwaitAlive()
}

// dropsRemovedMachine removes a machine that doesn't notice: its container and its tunnel go on.
func dropsRemovedMachine(o netprobe.Overlay) {
	db := o.AddressOf("shopdb")
	late := o.AddressOf("late")
	call := func() (string, bool) {
		out, _ := o.On("m3", cluster.InContainer("late", "/caller", "brief", "tcp", db)...)
		return out, strings.HasPrefix(out, "shopdb ")
	}
	o.Eventually("m3 reaches the database", cluster.Soon, call)
	o.Must("m3", "systemctl", "stop", "clusterd")
	begun := time.Now()
	o.Ctl("machine", "remove", "--yes", "--force", "m3")
	o.Eventually("m2 has no route to m3's slice", cluster.Soon, func() (string, bool) {
		seen, _ := o.On("m2", "ip", "route", "get", late, "ipproto", "icmp")
		return seen, strings.Contains(seen, "No route to host")
	})
	o.Logf("m2 dropped m3 within %v", time.Since(begun).Round(time.Millisecond))
	if seen, _ := call(); !strings.HasPrefix(seen, "failed:") {
		o.Errorf("a call from the removed machine: %s", seen)
	}
	o.Reaches("client", "db", "shopdb")
	o.CutPower("m3")
	o.Ctl("destroy", "late")
	if seen := o.Ctl("network", "list", "shop"); strings.Contains(seen, "m3") {
		o.Errorf("m3 is still listed:\n%s", seen)
	}
}
