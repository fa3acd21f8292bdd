package functional

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// callerPayload is in each call of testdata/caller.
const callerPayload = "swordfish-in-clear-text"

// overlay is a cluster of three machines with two overlay networks. Each has a client on m1, and
// a unit with the alias db on m2. shop also has four web servers.
type overlay struct {
	*cluster
	dir string
}

// member is a container on a network, with testdata/caller. more begins in [Container].
func member(network, command, more string) string {
	return fmt.Sprintf("[Service]\nRestart=always\n[Container]\nImage=busybox\nNetwork=%s\nVolume=/var/lib/caller:/caller:ro\nRunInit=yes\nExec=%s\n%s", network, command, more)
}

// pinned is the end of a unit file that runs on a machine.
func pinned(machine string) string { return "[X-Cluster]\nUpdateSettle=1\nMachineID=" + machine + "\n" }

const (
	overlayNetwork = "[Network]\nDriver=overlay\n"
	overlayWeb     = "HealthCmd=test ! -e /tmp/sick && netstat -ltn | grep -q :7000\nHealthStartPeriod=1m\nHealthInterval=1s\nHealthRetries=1\nNotify=healthy\n[X-Cluster]\nInstances=4\nMinAvailable=3\nUpdateSettle=1\n"
)

// TestOverlayNetwork has nothing configured but what an installation has. A capture of all
// packets between the machines runs throughout.
func TestOverlayNetwork(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "overlay", Machines: 3}))
	c.installCaller()
	c.forbidClearText(callerPayload)
	dir := c.dir(map[string]string{
		"shop.network":         overlayNetwork,
		"client.container":     member("shop.network", "sleep infinity", pinned("m1")),
		"shopdb.container":     member("shop.network", "/caller serve %N", "NetworkAlias=db\n"+pinned("m2")),
		"web@.container":       member("shop.network", "/caller serve %N", overlayWeb),
		"blog.network":         overlayNetwork + "Internal=yes\n",
		"blogclient.container": member("blog.network", "sleep infinity", pinned("m1")),
		"blogdb.container":     member("blog.network", "/caller serve %N", "NetworkAlias=db\n"+pinned("m2")),
	})
	for _, step := range []struct {
		name string
		do   func(overlay)
	}{
		{"unused", overlay.leavesNoTrace},
		{"members reach each other", overlay.membersReachEachOther},
		{"nobody else reaches them", overlay.nobodyElseReachesThem},
		{"a plain service joins", overlay.plainServiceJoins},
		{"only healthy instances get calls", overlay.onlyHealthyGetCalls},
		{"an update fails no call", overlay.updateFailsNoCall},
		{"clusterd stops", overlay.outlivesClusterd},
		{"a firewall reload", overlay.outlivesFirewallReload},
		{"the tunnel restarts", overlay.outlivesTunnelRestart},
		{"a blocked port", overlay.namesBlockedPort},
		{"a narrow path", overlay.followsNarrowPath},
		{"bad subnets", overlay.refusesBadSubnets},
		{"a power cut", overlay.resetsCallsToLostMachine},
		{"a new key and address", overlay.followsReturningMachine},
		{"a machine is removed", overlay.dropsRemovedMachine},
		{"destroyed", overlay.destroyedLeavesNoTrace},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(overlay{newCluster(t, c.lab), dir}) }) {
			return // each step begins where the one before ended
		}
	}
}

// installCaller puts testdata/caller on all machines.
func (c *cluster) installCaller() { c.install("caller") }

// install puts a program of testdata into /var/lib on all machines.
func (c *cluster) install(program string) {
	c.Helper()
	for _, m := range c.running() {
		c.installHelper(m, program, program)
		c.must(m, "sync", "/var/lib/"+program, "/var/lib") // it must outlive a power cut
	}
}

// inContainer is the command that runs a program in a unit's container.
func inContainer(unit string, argv ...string) []string {
	return append([]string{"nsrun", "exec", "systemd-" + strings.Replace(unit, "@", "_", 1)}, argv...)
}

// call makes one call from a client on m1, and returns the answer or the error.
func (o overlay) call(client, protocol, host string) string {
	o.Helper()
	out, _ := o.on("m1", inContainer(client, "/caller", protocol, host)...)
	return out
}

// reaches waits until TCP and UDP calls of a client on m1 are answered by a unit.
func (o overlay) reaches(client, host, unit string) {
	o.Helper()
	for _, protocol := range []string{"tcp", "udp"} {
		o.eventually(fmt.Sprintf("%s reaches %s as %s by %s", client, unit, host, protocol), 2*soon, func() (string, bool) {
			answer := o.call(client, protocol, host)
			return answer, strings.HasPrefix(answer, unit+" ")
		})
	}
}

// reachesAll waits until the client reaches the database and each web server.
func (o overlay) reachesAll() {
	o.Helper()
	o.reaches("client", "db", "shopdb")
	for i := 1; i <= 4; i++ {
		o.reaches("client", fmt.Sprintf("%d.web", i), fmt.Sprintf("web@%d", i))
	}
}

// answerers returns who answers twelve calls to web, each once and in order.
func (o overlay) answerers() string {
	o.Helper()
	return o.must("m1", inContainer("client", "sh", "-c", `for i in $(seq 12); do /caller tcp web; done | cut -d' ' -f1 | sort -u | xargs`)...)
}

// resolve returns the address that a name has for the client.
func (o overlay) resolve(name string) string {
	o.Helper()
	fields := strings.Fields(o.must("m1", inContainer("client", "nslookup", "-type=a", name)...))
	return fields[len(fields)-1]
}

// addressOf returns the address of a unit's container.
func (o overlay) addressOf(unit string) string {
	o.Helper()
	machine := o.active(unit)[unit+".service"].Hostname
	return o.must(machine, inContainer(unit, "sh", "-c", `ip -o -4 address show eth0 | awk -F'[ /]+' '{print $4}'`)...)
}

// background runs testdata/caller in the client's container, as a unit of m1.
func (o overlay) background(unit string, args ...string) {
	o.Helper()
	o.must("m1", append([]string{"systemd-run", "--unit=" + unit}, inContainer("client", append([]string{"/caller"}, args...)...)...)...)
}

// traces lists what overlay networks have on a machine.
const traces = `systemctl is-active clusterd-overlay.service clusterd-tunnel.service | grep -vx inactive
ip -o link | grep -oE 'clusterd-wg|nso-[0-9a-f]+'; ip route | grep '10\.48\.'; nft list tables | grep clusterd; true`

func (o overlay) leavesNoTrace() {
	for _, m := range o.running() {
		o.eventually(m+" has nothing of an overlay network", soon, func() (string, bool) {
			seen := o.must(m, "sh", "-c", traces)
			return seen, seen == ""
		})
	}
}

func (o overlay) membersReachEachOther() {
	o.ctl("apply", "--yes", "--set", "overlay", o.dir)
	perMachine := map[string]int{}
	for _, s := range o.active("web@*") {
		perMachine[s.Hostname]++
	}
	if len(perMachine) != 3 {
		o.Fatalf("want four instances apart, on three machines: %v", perMachine)
	}
	o.reachesAll()
	for _, name := range []string{"shopdb", "shopdb.cluster.internal", "systemd-shopdb", o.addressOf("shopdb")} {
		o.reaches("client", name, "shopdb")
	}
	o.reaches("blogclient", "db", "blogdb")
	if got, want := o.call("client", "tcp", "db"), "shopdb "+o.addressOf("client"); got != want {
		o.Errorf("the database sees the call as %q, want %q", got, want)
	}
	if got := o.answerers(); got != "web@1 web@2 web@3 web@4" {
		o.Errorf("calls to web are answered by %s", got)
	}
	if got := o.must("m2", inContainer("shopdb", "/caller", "tcp", "db")...); !strings.HasPrefix(got, "shopdb ") {
		o.Errorf("the database calls its own name: %s", got)
	}
	listed := o.ctl("network", "list", "shop")
	for _, want := range []string{"shopdb.service", o.addressOf("shopdb"), o.resolve("web")} {
		if !strings.Contains(listed, want) {
			o.Errorf("network list has no %s:\n%s", want, listed)
		}
	}
	o.ctl("network", "check", "shop")
}

// nobodyElseReachesThem tries the database's own address and its service address. The calls run
// side by side, because one that is dropped takes as long as its caller waits.
func (o overlay) nobodyElseReachesThem() {
	script := func(program string) string {
		return fmt.Sprintf(`for to in %s %s; do for protocol in tcp udp; do %s $protocol $to & done; done; wait`, o.addressOf("shopdb"), o.resolve("db"), program)
	}
	inside, outside := script("/caller brief"), script("/var/lib/caller brief")
	if out := o.must("m1", inContainer("client", "sh", "-c", inside)...); strings.Count(out, "shopdb ") != 4 {
		o.Fatalf("want four answers to a member:\n%s", out)
	}
	fails := func(who, out string) {
		o.Helper()
		if strings.Count(out, "failed:") != 4 {
			o.Errorf("want four failed calls of %s:\n%s", who, out)
		}
	}
	for machine, other := range map[string]string{"m1": "blogclient", "m2": "blogdb"} {
		fails("another network on "+machine, o.must(machine, inContainer(other, "sh", "-c", inside)...))
		fails("the default bridge on "+machine, o.must(machine, "nsrun", "run", "--rm", "-v", "/var/lib/caller:/caller:ro", "busybox", "sh", "-c", inside))
		fails("a program of "+machine, o.must(machine, "sh", "-c", outside))
	}
	o.beside("ip route add 10.48.0.0/12 via " + o.machineCalled("m2").Address)
	defer o.beside("ip route del 10.48.0.0/12")
	fails("a neighbour with a route", o.beside(script(filepath.Join(o.lab.Dir("m2"), "lib/caller")+" brief")))
}

// beside runs a script in the lab's own network namespace, which has the other end of each machine's link.
func (c *cluster) beside(script string) string {
	c.Helper()
	out, err := exec.Command("nsenter", "--net="+c.lab.Netns(), "sh", "-c", script).CombinedOutput()
	if err != nil {
		c.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func (o overlay) plainServiceJoins() {
	o.ctl("start", o.file("plain.service", "[Service]\nDynamicUser=yes\nExecStartPre=/var/lib/caller tcp db\nExecStart=/var/lib/caller serve %N\n"+pinned("m3")+"Network=shop.network\n"))
	o.says("m3", "plain.service", "shopdb ")
	o.reaches("client", "plain", "plain")
	o.ctl("destroy", "plain")
}

func (o overlay) onlyHealthyGetCalls() {
	machine := o.active("web@2")["web@2.service"].Hostname
	o.must(machine, inContainer("web@2", "touch", "/tmp/sick")...)
	o.eventually("web@2 gets no calls", soon, func() (string, bool) {
		seen := o.answerers()
		return seen, seen == "web@1 web@3 web@4"
	})
	for _, protocol := range []string{"tcp", "udp"} {
		if got := o.call("client", protocol, "2.web"); !strings.Contains(got, "connection refused") {
			o.Errorf("a call by %s to a name without a healthy instance: %s", protocol, got)
		}
	}
	o.must(machine, inContainer("web@2", "rm", "/tmp/sick")...)
	o.reaches("client", "2.web", "web@2")
}

// failsNoCall runs do while a program that has resolved a name once keeps calling it.
func (o overlay) failsNoCall(name string, do func()) {
	o.Helper()
	unit := "load-" + filepath.Base(o.Name())
	o.background(unit, "load", name)
	defer o.must("m1", "systemctl", "stop", unit)
	progress := func() {
		before := strings.Count(o.journal("m1", unit), "answered:")
		o.eventually("calls are answered", soon, func() (string, bool) {
			seen := o.journal("m1", unit)
			return seen, strings.Count(seen, "answered:") > before
		})
	}
	progress()
	do()
	progress()
	if seen := o.journal("m1", unit); strings.Contains(seen, "failed:") {
		o.Errorf("calls have failed:\n%s", seen)
	}
}

// updateFailsNoCall updates web servers that exit at once when they are told to stop.
func (o overlay) updateFailsNoCall() {
	const listensLate = "sh -c 'sleep 1; exec /caller serve %N'" // as any server can on a busy machine
	address, before := o.resolve("web"), o.identities(o.active("web@*"))
	err := os.WriteFile(filepath.Join(o.dir, "web@.container"),
		[]byte(member("shop.network", listensLate, "Environment=VERSION=2\n"+overlayWeb)), 0o644)
	if err != nil {
		o.Fatal(err)
	}
	o.failsNoCall("web", func() { o.ctl("apply", "--yes", "--set", "overlay", o.dir) })
	if o.identities(o.active("web@*")) == before {
		o.Errorf("the web servers were not restarted: %s", before)
	}
	if now := o.resolve("web"); now != address {
		o.Errorf("web had the address %s, and has %s", address, now)
	}
}

// outlivesClusterd stops all of them, so the registry is away, too.
func (o overlay) outlivesClusterd() {
	o.failsNoCall("db", func() {
		o.everywhere("systemctl", "stop", "clusterd")
		o.everywhere("systemctl", "restart", "clusterd-overlay", "clusterd-names")
		o.reachesAll()
		o.everywhere("systemctl", "start", "--no-block", "clusterd")
		o.awaitAlive()
	})
	o.reachesAll()
}

func (o overlay) destroyedLeavesNoTrace() {
	o.ctl("destroy", "--yes", "--set", "overlay")
	o.leavesNoTrace()
	o.eventually("no network is left", soon, func() (string, bool) {
		seen := o.ctl("network", "list", "--no-legend")
		return seen, seen == ""
	})
}
