package functional

import (
	"strings"
	"time"
)

// The steps of TestOverlayNetwork in which something breaks.

// underCalls runs do while calls to the database go on, for the capture to see. They may fail.
func (o overlay) underCalls(unit string, do func()) {
	o.Helper()
	o.background(unit, "load", "db")
	defer o.must("m1", "systemctl", "stop", unit)
	o.says("m1", unit, "answered:")
	do()
	o.reachesAll()
}

func (o overlay) outlivesFirewallReload() {
	o.underCalls("reload", func() {
		for range 3 {
			o.everywhere("nft", "flush", "ruleset")
		}
	})
	o.staysClosedWithoutRules()
	o.machineReachesPublishedPort()
}

// machineReachesPublishedPort also calls the member's own address, as the proxy for IPv6 callers does.
func (o overlay) machineReachesPublishedPort() {
	o.ctl("start", o.file("public.container", member("shop.network", "/caller serve %N", "PublishPort=7000:7000\n"+pinned("m2"))))
	defer o.ctl("destroy", "public")
	for _, address := range []string{"127.0.0.1", o.machineCalled("m2").Address, o.addressOf("public")} {
		o.eventually("m2 reaches the published port at "+address, soon, func() (string, bool) {
			out, _ := o.on("m2", "/var/lib/caller", "brief", "tcp", address)
			return out, strings.HasPrefix(out, "public ")
		})
	}
}

// staysClosedWithoutRules prolongs the moment after a reload in which nsrun's table is missing.
func (o overlay) staysClosedWithoutRules() {
	db, service := o.addressOf("shopdb"), o.resolve("db")
	signal := func(name string) { o.must("m2", "systemctl", "kill", "-s", name, "nsrun-firewall.service") }
	defer o.reachesAll()
	defer signal("CONT")
	signal("STOP")
	o.must("m2", "nft", "flush", "ruleset")
	for _, protocol := range []string{"tcp", "udp"} {
		if out, _ := o.on("m2", "/var/lib/caller", "brief", protocol, db); !strings.HasPrefix(out, "failed:") {
			o.Errorf("a program of m2 calls the database by %s: %s", protocol, out)
		}
	}
	if out := o.must("m2", inContainer("shopdb", "nslookup", "-type=a", "db")...); !strings.Contains(out, service) {
		o.Errorf("a member on m2 does not resolve db to %s:\n%s", service, out)
	}
	if tables := o.must("m2", "nft", "list", "tables"); strings.Contains(tables+"\n", "nsrun\n") {
		o.Errorf("nsrun's table was back before the calls ended:\n%s", tables)
	}
}

func (o overlay) outlivesTunnelRestart() {
	o.underCalls("restart", func() {
		// With the kernel's WireGuard, there is no such service.
		o.everywhere("sh", "-c", "ip -details link show clusterd-wg | grep -qw wireguard || systemctl try-restart clusterd-tunnel")
		o.reaches("client", "db", "shopdb")
		o.must("m1", "ip", "link", "delete", "clusterd-wg")
	})
}

// doctorSays waits until doctor has a text about the cluster.
func (o overlay) doctorSays(text string) {
	o.Helper()
	o.eventually("doctor says "+text, 2*soon, func() (string, bool) {
		r := o.try("doctor")
		return r.String(), strings.Contains(r.stdout, text)
	})
}

func (o overlay) namesBlockedPort() {
	o.must("m2", "nft", "table ip test { chain in { type filter hook input priority 0; udp dport 7425 drop; }; }")
	if r := o.try("network", "check", "shop"); r.code != 1 || !strings.Contains(r.stdout+r.stderr, "7425") {
		o.Errorf("network check names no port: %v", r)
	}
	o.doctorSays("7425")
	o.must("m2", "nft", "delete table ip test")
	o.reachesAll()
}

// followsNarrowPath has a path that drops large packets in silence, while both ends say 1500.
func (o overlay) followsNarrowPath() {
	o.beside("ip link set v-m2 mtu 1400")
	defer o.beside("ip link set v-m2 mtu 1500")
	o.everywhere("systemctl", "restart", "clusterd-overlay") // it would probe again within a minute
	o.doctorSays("MTU")
	o.must("m1", inContainer("client", "/caller", "bulk", "db", "4")...)
}

func (o overlay) refusesBadSubnets() {
	o.must("m3", "ip", "route", "add", "10.99.0.0/16", "dev", "lo")
	defer o.must("m3", "ip", "route", "delete", "10.99.0.0/16")
	for name, bad := range map[string]struct{ subnet, why string }{
		"routed": {"10.99.1.0/24", "10.99.0.0/16"},
		"taken":  {"10.48.0.0/12", "overlaps"},
	} {
		o.ctl("submit", o.file(name+".network", overlayNetwork+"Subnet="+bad.subnet+"\n"))
		o.try("start", "--no-block", o.file(name+".container", member(name+".network", "sleep infinity", pinned("m3"))))
		o.eventually("explain says why "+name+" is not placed", soon, func() (string, bool) {
			r := o.try("explain", name)
			return r.String(), strings.Contains(r.stdout, bad.why) && strings.Contains(r.stdout, "Subnet=") && strings.Contains(summary(o.units(name)), "pending")
		})
		o.ctl("destroy", name, name+".network")
	}
}

// webOn returns the number of a web server on a machine.
func (o overlay) webOn(machine string) string {
	o.Helper()
	for name, s := range o.active("web@*") {
		if s.Hostname == machine {
			return strings.TrimSuffix(strings.TrimPrefix(name, "web@"), ".service")
		}
	}
	o.Fatalf("no web server is on %s", machine)
	return ""
}

// resetsCallsToLostMachine has an idle connection and a UDP flow to an instance that moves.
func (o overlay) resetsCallsToLostMachine() {
	n := o.webOn("m3")
	address := o.resolve(n + ".web")
	o.background("hold", "hold", n+".web")
	o.background("flow", "flow", n+".web")
	defer o.must("m1", "systemctl", "stop", "flow")
	o.says("m1", "hold", "web@"+n)
	o.says("m1", "flow", "web@"+n)
	o.cutPower("m3")
	o.eventually("the connection is reset", 2*soon, func() (string, bool) {
		seen := o.journal("m1", "hold")
		return seen, strings.Contains(seen, "connection reset")
	})
	o.reachesAll()
	if now := o.resolve(n + ".web"); now != address {
		o.Errorf("%s.web had the address %s, and has %s", n, address, now)
	}
	o.eventually("the UDP flow is answered again", soon, func() (string, bool) {
		seen := o.journal("m1", "flow")
		return seen, strings.Contains(seen, "nobody") && strings.LastIndex(seen, "web@"+n) > strings.LastIndex(seen, "nobody")
	})
}

// followsReturningMachine boots m3, which gives it a new key, and then changes its address.
func (o overlay) followsReturningMachine() {
	if err := o.lab.Start(o.Context(), "m3"); err != nil {
		o.Fatal(err)
	}
	o.awaitAlive()
	o.ctl("start", o.file("late.container", member("shop.network", "/caller serve %N", pinned("m3"))))
	o.reaches("client", "late", "late")
	if err := o.lab.SetAddress("m3", "10.77.0.33"); err != nil {
		o.Fatal(err)
	}
	o.reaches("client", "late", "late")
	o.eventually("m3 has its new address", 2*soon, func() (string, bool) {
		seen := o.machineCalled("m3").Address
		return seen, seen == "10.77.0.33"
	})
	o.awaitAlive()
}

// dropsRemovedMachine removes a machine that doesn't notice: its container and its tunnel go on.
func (o overlay) dropsRemovedMachine() {
	db, late := o.addressOf("shopdb"), o.addressOf("late")
	call := func() (string, bool) {
		out, _ := o.on("m3", inContainer("late", "/caller", "brief", "tcp", db)...)
		return out, strings.HasPrefix(out, "shopdb ")
	}
	o.eventually("m3 reaches the database", soon, call)
	o.must("m3", "systemctl", "stop", "clusterd")
	begun := time.Now()
	o.ctl("machine", "remove", "--yes", "--force", "m3")
	o.eventually("m2 has no route to m3's slice", soon, func() (string, bool) {
		seen, _ := o.on("m2", "ip", "route", "get", late, "ipproto", "icmp")
		return seen, strings.Contains(seen, "No route to host")
	})
	o.Logf("m2 dropped m3 within %v", time.Since(begun).Round(time.Millisecond))
	if seen, _ := call(); !strings.HasPrefix(seen, "failed:") {
		o.Errorf("a call from the removed machine: %s", seen)
	}
	o.reaches("client", "db", "shopdb")
	o.cutPower("m3")
	o.ctl("destroy", "late")
	if seen := o.ctl("network", "list", "shop"); strings.Contains(seen, "m3") {
		o.Errorf("m3 is still listed:\n%s", seen)
	}
}
