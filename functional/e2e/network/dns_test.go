package network

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/lab"
)

// page is a container that serves the name of its unit.
const page = `[Container]
Image=busybox
PublishPort=8090:80
Exec=sh -c 'mkdir /www; echo %n >/www/index.html; exec httpd -f -h /www -p 80'
[X-Cluster]
Conflicts=api@*.service
`

// lookups is a cluster with a unit called api, and a container that asks for it.
type lookups struct {
	*cluster.Cluster
	from string // the machine of that container
}

// inside runs a line in the container that asks. (busybox crashes by wget -T.)
func (l lookups) inside(line string) (string, int) {
	l.Helper()
	return l.On(l.from, "nsrun", "exec", "systemd-asker", "sh", "-c", line)
}

// addresses are those that a name has for programs of a machine.
func (l lookups) addresses(machine, name string) string {
	l.Helper()
	out, _ := l.On(machine, "getent", "ahostsv4", name)
	var found []string
	for line := range strings.Lines(out) {
		if f := strings.Fields(line); len(f) > 1 && f[1] == "STREAM" {
			found = append(found, f[0])
		}
	}
	slices.Sort(found)
	return strings.Join(found, " ")
}

// lead waits until api leads to the machines of these units, for programs and by names.
func (l lookups) lead(units ...string) {
	l.Helper()
	var want []string
	for _, s := range l.Active(units...) {
		for _, m := range l.Machines() {
			if m.Hostname == s.Hostname {
				want = append(want, m.Address)
			}
		}
	}
	slices.Sort(want)
	l.Eventually("api leads to "+strings.Join(units, " "), cluster.Soon, func() (string, bool) {
		seen := l.addresses(l.from, "api.cluster.internal")
		return seen, seen == strings.Join(want, " ")
	})
}

// TestUnitsFindEachOtherByName has nothing configured but what an installation has.
func TestUnitsFindEachOtherByName(t *testing.T) {
	cluster.TakeTurn(t)
	// These machines name their servers in resolv.conf; TestNeighbours has systemd-resolved.
	c := cluster.Boot(t, lab.Options{Name: "names", Machines: 3, Machine: lab.Kind{Profile: lab.Nftables}})
	c.NeedsProgram("wget")
	c.Ctl("start", c.File("asker.service", "[Container]\nImage=busybox\nExec=sleep infinity\n"), c.File("api@1.service", page))
	begun := time.Now()
	l := lookups{c, c.Active("asker.service")["asker.service"].Hostname}
	c.Eventually("api answers a container", cluster.Soon, func() (string, bool) {
		out, code := l.inside("wget -qO- http://api:8090/")
		return out, code == 0 && out == "api@1.service"
	})
	t.Logf("api answered %v after its start", time.Since(begun).Round(time.Millisecond))
	for _, m := range c.Machines() {
		c.Eventually("api answers machine "+m.Hostname, cluster.Soon, func() (string, bool) {
			out, code := c.On(m.Hostname, "wget", "-T", "10", "-t", "1", "-qO-", "http://api.cluster.internal:8090/")
			return out, code == 0 && out == "api@1.service"
		})
	}
	for _, test := range []struct {
		name string
		run  func(lookups)
	}{
		{"Instances", lookups.instances},
		{"Resolvers", lookups.resolvers},
		{"Down", lookups.down},
		{"Flood", lookups.flood},
		{"TheManual", lookups.manual},
		{"Restarts", lookups.restarts},
		{"Strangers", lookups.strangers},
		{"Stopped", lookups.stopped},
		{"OwnServers", lookups.ownServers},
		{"Fails", lookups.fails},
		{"DeadMachine", lookups.deadMachine},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(lookups{&cluster.Cluster{TB: t, Lab: c.Lab}, l.from}) })
	}
}

// instances: all that run well are answered, and names says why the others are not.
func (l lookups) instances() {
	// Its program is never ready.
	waits := "[Service]\nType=notify\nExecStart=/bin/sleep infinity\nTimeoutStartSec=infinity\n[X-Cluster]\nConflicts=api@*.service\n"
	l.Ctl("start", l.File("api@2.service", page))
	l.Ctl("start", "--no-block", l.File("api@3.service", waits))
	l.lead("api@1.service", "api@2.service")
	l.Eventually("names says why one is left out", cluster.Soon, func() (string, bool) {
		seen := l.Ctl("names", "api", "--fields", "unit,ports,answered", "--no-legend")
		return seen, strings.Join(strings.Fields(seen), " ") == "api@1.service 8090/tcp yes api@2.service 8090/tcp yes api@3.service - no: it is starting"
	})
	if out, _ := l.inside("wget -qO- http://2.api:8090/"); out != "api@2.service" {
		l.Errorf("2.api is %q", out)
	}
	if out, _ := l.inside("nslookup -type=srv _tcp.api.cluster.internal"); strings.Count(out, "service = 0 1 8090 ") != 2 {
		l.Errorf("no two ports in\n%s", out)
	}
	if out, _ := l.inside("nslookup nobody"); !strings.Contains(out, "NXDOMAIN") {
		l.Errorf("a name that nobody has: %s", out)
	}
	l.Ctl("destroy", "api@3.service")
}

// resolvers: those of Go and of musl find what the machine's own, glibc's, does.
func (l lookups) resolvers() {
	l.InstallHelper(l.from, "resolver", "resolver/go")
	l.InstallHelper(l.from, "resolver-musl", "resolver/musl")
	both := l.addresses(l.from, "api.cluster.internal")
	want := fmt.Sprintf("api [%s]\napi.cluster.internal [%s]\n2.api [%s]\nnobody [nowhere]\nnobody.cluster.internal [nowhere]",
		both, both, l.addresses(l.from, "2.api.cluster.internal"))
	for _, resolver := range []string{"go", "musl"} {
		for range 10 { // some lose by chance only
			got := l.Must(l.from, "nsrun", "run", "--rm", "-v", "/var/lib/resolver:/resolver", "busybox", "/resolver/"+resolver,
				"look", "api", "api.cluster.internal", "2.api", "nobody", "nobody.cluster.internal")
			if got != want {
				l.Fatalf("%s finds\n%s\nwant\n%s", resolver, got, want)
			}
		}
	}
}

// flood: while a container asks without end, others get their answers.
func (l lookups) flood() {
	timed := func() (lost int, median, p99 time.Duration) {
		l.Helper()
		out := l.Must(l.from, "nsrun", "run", "--rm", "-v", "/var/lib/resolver:/resolver", "busybox", "/resolver/go", "time", "169.254.86.53:53", "api.cluster.internal")
		f := strings.Fields(out)
		if len(f) != 3 {
			l.Fatalf("answers were timed as %q", out)
		}
		lost, err := strconv.Atoi(f[0])
		if err == nil {
			median, err = time.ParseDuration(f[1])
		}
		if err == nil {
			p99, err = time.ParseDuration(f[2])
		}
		if err != nil {
			l.Fatal(err)
		}
		return lost, median, p99
	}
	_, calm, calm99 := timed()
	l.Must(l.from, "systemd-run", "--unit=flood", "nsrun", "run", "-v", "/var/lib/resolver:/resolver", "busybox", "/resolver/go", "flood", "169.254.86.53:53", "api.cluster.internal")
	defer l.Must(l.from, "systemctl", "stop", "flood")
	lost, median, p99 := timed()
	l.Logf("answers took %v (p99 %v), and %v (%v) during a flood", calm, calm99, median, p99)
	if lost > 0 {
		l.Errorf("during a flood %d questions of another container are lost", lost)
	}
}

// manual: the load balancer on the page on names is the bookshop's, which tests run.
func (l lookups) manual() {
	text, err := os.ReadFile("cmd/manual/pages/reference/naming.md")
	if err != nil {
		l.Fatal(err)
	}
	balancer, err := os.ReadFile("functional/testdata/bookshop/haproxy.cfg")
	if err != nil {
		l.Fatal(err)
	}
	_, shown, _ := strings.Cut(string(text), "```\nresolvers cluster\n")
	shown, _, _ = strings.Cut(shown, "```")
	for line := range strings.Lines(shown) {
		if !strings.Contains(string(balancer), line) {
			l.Errorf("the bookshop's load balancer has no line %s", line)
		}
	}
}

// restarts: neither the name server's nor clusterd's loses a question.
func (l lookups) restarts() {
	done := make(chan string)
	go func() {
		out, _ := l.inside("i=0; while [ $i -lt 300 ]; do nslookup api.cluster.internal >/dev/null || echo lost $i; i=$((i+1)); done")
		done <- out
	}()
	for range 5 {
		l.Must(l.from, "systemctl", "restart", "clusterd-names.service")
		l.Must(l.from, "systemctl", "kill", "-s", "KILL", "clusterd-names.service")
	}
	l.Must(l.from, "systemctl", "restart", "clusterd.service")
	if lost := <-done; lost != "" {
		l.Errorf("questions were lost: %s", lost)
	}
}

// strangers: a host that routes packets for the containers' address here gets no answer.
func (l lookups) strangers() {
	for _, m := range l.Machines() {
		if m.Hostname == l.from {
			continue
		}
		var at string
		for _, other := range l.Machines() {
			if other.Hostname == l.from {
				at = other.Address
			}
		}
		l.Must(m.Hostname, "ip", "address", "del", "169.254.86.53/32", "dev", "lo")
		l.Must(m.Hostname, "ip", "route", "add", "169.254.86.53", "via", at)
		l.Must(m.Hostname, "busybox", "ping", "-c", "1", "-W", "2", "169.254.86.53") // packets do come through
		// Silence is a refusal only if the server answers its own containers meanwhile.
		const asks = "nslookup api.cluster.internal 169.254.86.53"
		l.Must(m.Hostname, "systemd-run", "--unit=stranger", "-p", "RemainAfterExit=yes", "sh", "-c", "timeout 3 busybox "+asks+" >/run/stranger 2>&1")
		l.Eventually("the stranger has given up", cluster.Soon, func() (string, bool) {
			state := l.Show(m.Hostname, "stranger.service", "SubState")["SubState"]
			if own, code := l.inside(asks); code != 0 || !strings.Contains(own, "Address: 10.") {
				l.Errorf("the machine's own container is not answered: exit code %d, %s", code, own)
			}
			return state, state == "exited" || state == "failed"
		})
		out, result := l.Must(m.Hostname, "cat", "/run/stranger"), l.Show(m.Hostname, "stranger.service", "Result")["Result"]
		l.Must(m.Hostname, "ip", "route", "del", "169.254.86.53")
		l.Must(m.Hostname, "systemctl", "restart", "clusterd-names.socket")
		if result == "success" || strings.Contains(out, "10.") {
			l.Errorf("a machine of the network is answered: %s", out)
		}
		return
	}
}

// stopped: the machine's other name servers are asked at once.
func (l lookups) stopped() {
	l.Must(l.from, "systemctl", "stop", "clusterd-names.socket", "clusterd-names.service")
	l.asksOthers()
	l.Must(l.from, "systemctl", "start", "clusterd-names.socket")
	l.lead("api@1.service", "api@2.service")
}

// upstream has the machine ask a server that gives every name the address 192.0.2.1, until
// undo is called. more are further lines of its resolv.conf.
func (l lookups) upstream(more string) (undo func()) {
	var other, at string
	for _, m := range l.Machines() {
		if m.Hostname != l.from {
			other, at = m.Hostname, m.Address
		}
	}
	l.InstallHelper(other, "resolver", "resolver/go")
	l.Must(other, "nft", "add rule inet filter input udp dport 53 accept")
	l.Must(other, "systemd-run", "--unit=others", "/var/lib/resolver/go", "serve", at+":53", "192.0.2.1")
	before := l.Must(l.from, "cat", "/etc/resolv.conf")
	l.Write(l.from, "/etc/resolv.conf", "nameserver "+at+"\n"+more)
	l.Must(l.from, "chmod", "644", "/etc/resolv.conf")
	return func() {
		l.Write(l.from, "/etc/resolv.conf", before+"\n")
		l.Must(other, "systemctl", "stop", "others")
	}
}

// down: neither the name of a stopped unit nor an alias leads to somebody else, whichever C
// library asks.
func (l lookups) down() {
	defer l.upstream("nameserver 127.0.86.53\nsearch corp.example\n")()
	l.InstallHelper(l.from, "resolver-glibc", "resolver/glibc")
	container := "[X-Cluster]\nMachineID=" + l.from + "\n[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nNetwork=stg.network\n"
	dir := l.DirWith(map[string]string{
		"db.service": cluster.Sleeper(""), "stg.network": "[Network]\nSubnet=10.99.7.0/24\n",
		"stg-web.container": container + "Volume=/var/lib/resolver:/resolver\n",
		"stg-api.container": container + "NetworkAlias=api\nNetworkAlias=pay.example.org\nIP=10.99.7.9\n",
	})
	l.In(dir, "submit", "db.service", "stg.network", "stg-api.container")
	l.In(dir, "start", "stg-web.container")
	defer l.Ctl("destroy", "db.service", "stg-web.service", "stg-network.service")
	finds := func(when string, in []string, want map[string]string) {
		l.Helper()
		for _, resolver := range []string{"glibc", "musl", "go"} {
			names := slices.Sorted(maps.Keys(want))
			out := l.Must(l.from, slices.Concat(in, []string{"/resolver/" + resolver, "look"}, names)...)
			for i, line := range strings.Split(out, "\n") {
				if got := strings.Join(netprobe.IPv4.FindAllString(line, -1), " "); got != want[names[i]] {
					l.Errorf("%s %s finds %s, want %q", when, resolver, line, want[names[i]])
				}
			}
		}
	}
	l.Eventually("the other name server answers", cluster.Soon, func() (string, bool) {
		seen := l.addresses(l.from, "wiki")
		return seen, seen == "192.0.2.1"
	})
	// Our server is in the file, but behind one that answers everything.
	if seen, _ := l.On(l.from, "clusterctl", "doctor"); !strings.Contains(seen, "programs get no answer for cluster.internal") {
		l.Errorf("doctor doesn't notice that programs find no unit:\n%s", seen)
	}
	finds("on the bridge", []string{"nsrun", "run", "--rm", "-v", "/var/lib/resolver:/resolver", "busybox"},
		map[string]string{"db": "", "db.cluster.internal": "", "wiki": "192.0.2.1"})
	web := []string{"nsrun", "exec", "systemd-stg-web"}
	full, _ := l.inside("nslookup api.cluster.internal | tail -n +3")
	production := netprobe.IPv4.FindAllString(full, -1)
	slices.Sort(production)
	down := map[string]string{"api": "", "pay.example.org": "", "systemd-stg-api": "", "db": "", "wiki": "192.0.2.1", "api.cluster.internal": strings.Join(production, " ")}
	finds("before the alias has run", web, down)
	l.Ctl("start", "stg-api.service")
	finds("while it runs", web, map[string]string{"api": "10.99.7.9", "pay.example.org": "10.99.7.9"})
	if seen := l.Ctl("names", "stg-api"); !strings.Contains(seen, "publishes no port") {
		l.Errorf("names doesn't say that it can't be reached:\n%s", seen)
	}
	l.Ctl("stop", "stg-api.service")
	finds("after its stop", web, down)
	l.Ctl("destroy", "stg-api.service")
	l.Eventually("the name is the cluster's again", cluster.Soon, func() (string, bool) {
		seen := l.Must(l.from, append(web, "/resolver/glibc", "look", "api")...)
		return seen, seen == "api ["+down["api.cluster.internal"]+"]"
	})
}

// ownServers: a machine whose programs ask another server. It is asked by containers, too,
// while ours is stopped, and a plain service gets at ours by a line in its file.
func (l lookups) ownServers() {
	defer l.upstream("")()
	asks := "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/usr/bin/wget -T 30 -t 1 -qO- http://api:8090/\n" +
		"BindReadOnlyPaths=-/run/clusterd/resolv.conf:/etc/resolv.conf\n[X-Cluster]\nMachineID=" + l.from + "\n"
	l.Ctl("start", l.File("plain.service", asks))
	l.Ctl("destroy", "plain.service")
	if out := l.Must(l.from, "sh", "-c", "clusterctl names 2>&1 >/dev/null"); !strings.Contains(out, "nameserver 127.0.86.53") {
		l.Errorf("names doesn't say how programs would find them: %s", out)
	}
	find := func(what string) {
		l.Eventually("a container finds www.example.org while the cluster's name server "+what, cluster.Soon, func() (string, bool) {
			out, _ := l.inside("nslookup www.example.org")
			return out, strings.Contains(out, "192.0.2.1")
		})
	}
	find("runs")
	l.Must(l.from, "systemctl", "stop", "clusterd-names.socket", "clusterd-names.service")
	find("is stopped")
	l.Must(l.from, "systemctl", "start", "clusterd-names.socket")
	l.Eventually("a container finds api again", cluster.Soon, func() (string, bool) {
		out, code := l.inside("wget -qO- http://api:8090/")
		return out, code == 0
	})
}

// asksOthers fails when each look-up waits for the cluster's name server in vain: a resolver
// gives a silent one five seconds, so one look-up that takes less is proof.
func (l lookups) asksOthers() {
	l.Helper()
	l.Eventually("look-ups go elsewhere at once", cluster.Soon, func() (string, bool) {
		begun := time.Now()
		l.On(l.from, "getent", "ahostsv4", "www.example.org")
		took := time.Since(begun)
		return took.String(), took < 4*time.Second
	})
}

// fails: a name server that can't start, as when its program was removed, soon gives way to the next.
func (l lookups) fails() {
	l.Must(l.from, "mkdir", "-p", "/run/systemd/system/clusterd-names.service.d")
	l.Write(l.from, "/run/systemd/system/clusterd-names.service.d/gone.conf", "[Service]\nExecStart=\nExecStart=/usr/bin/gone\n")
	l.Must(l.from, "systemctl", "daemon-reload")
	l.Must(l.from, "systemctl", "stop", "clusterd-names.service")
	l.asksOthers()
	l.Must(l.from, "rm", "-r", "/run/systemd/system/clusterd-names.service.d")
	l.Must(l.from, "systemctl", "daemon-reload")
	l.Must(l.from, "systemctl", "reset-failed", "clusterd-names.service", "clusterd-names.socket")
	l.Must(l.from, "systemctl", "start", "clusterd-names.socket")
	l.lead("api@1.service", "api@2.service")
}

// deadMachine: its address is no longer given once the unit is elsewhere, and the new one is.
func (l lookups) deadMachine() {
	l.Ctl("destroy", "api@2.service")
	dead := l.Active("api@1.service")["api@1.service"].Hostname
	if dead == l.from {
		l.Ctl("move", "api@1.service")
		dead = l.Active("api@1.service")["api@1.service"].Hostname
	}
	if err := l.Lab.Kill(dead); err != nil {
		l.Fatal(err)
	}
	l.Eventually("api runs elsewhere", time.Minute, func() (string, bool) {
		r := l.Try("list-units", "--no-legend", "--fields", "active,hostname", "api@1.service") // it fails while etcd elects a leader
		return r.String(), r.Code == 0 && strings.HasPrefix(r.Stdout, "active") && !strings.Contains(r.Stdout, dead)
	})
	begun := time.Now()
	l.lead("api@1.service")
	l.Logf("its name led there %v after its start", time.Since(begun).Round(time.Millisecond))
}
