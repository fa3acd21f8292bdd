package functional

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

const tcpFloating = "10.77.0.100"

// tcpCaller keeps one connection to a TCP route, behind which testdata/site answers.
type tcpCaller struct {
	net.Conn
	answers *bufio.Reader
}

func (c *cluster) dialRoute(address string) (*tcpCaller, error) {
	ctx, cancel := context.WithTimeout(c.Context(), 3*time.Second)
	defer cancel()
	conn, err := c.lab.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	c.Cleanup(func() { conn.Close() })
	return &tcpCaller{conn, bufio.NewReader(conn)}, nil
}

// ask returns the name of the site, or the error.
func (c *tcpCaller) ask() string {
	c.SetDeadline(time.Now().Add(10 * time.Second))
	io.WriteString(c, "GET / HTTP/1.1\r\nHost: any\r\n\r\n")
	answer, err := http.ReadResponse(c.answers, nil)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body)
	return strings.TrimSpace(string(body))
}

// connectsTo waits until a new connection to an address gets an answer that has some text.
func (c *cluster) connectsTo(address, text string) (caller *tcpCaller) {
	c.Helper()
	c.eventually(address+" answers "+text, 3*soon, func() (string, bool) {
		var err error
		if caller, err = c.dialRoute(address); err != nil {
			return err.Error(), false
		}
		answer := caller.ask()
		return answer, strings.Contains(answer, text)
	})
	return caller
}

func (c *cluster) stillAnswers(caller *tcpCaller, name, after string) {
	c.Helper()
	if answer := caller.ask(); answer != name {
		c.Errorf("after %s, the connection answers %q, want %q", after, answer, name)
	}
}

// tcpSite is a set with one site on its overlay network. lines are for [X-Cluster].
func (c *cluster) tcpSite(name, lines string) []string {
	return []string{"apply", "--yes", "--set", name, c.dir(map[string]string{
		name + ".network":   overlayNetwork,
		name + ".container": site(name, "Network="+name+".network\n[X-Cluster]\nUpdateSettle=1\n"+lines+"\n"),
	})}
}

func TestTCPRoutes(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "tcp", Config: quickLeases}))
	c.install("site")
	c.ctl("ingress", "enable", "--machines", "m1,m2", "--address", tcpFloating+"/24")
	plan := c.try(c.tcpSite("git", "MachineID=m3\nRoute=tcp://:2222 tcp://:25 port=8080")...)
	if plan.code != 0 || !strings.Contains(plan.stdout, "tcp://:2222 becomes public, under all names of the ingress") {
		t.Fatalf("want a plan that names the port as public: %v", plan)
	}
	c.followsStatus(
		closedPath{"m1", "TCP routes can't reach 25/tcp, 2222/tcp", "ufw allow"},
		closedPath{"m2", "TCP routes can't reach 25/tcp, 2222/tcp", "ufw allow"})
	c.connectsTo("10.77.0.12:25", "git")
	c.connectsTo(tcpFloating+":2222", "git")

	caller := c.connectsTo("10.77.0.11:2222", "git")
	c.ctl(c.tcpSite("office", "Route=tcp://:5432 port=8080 allow=192.0.2.0/24")...)
	c.stillAnswers(caller, "git", "a change of routes")
	c.must("m1", "systemctl", "restart", "clusterd")
	c.stillAnswers(caller, "git", "a restart of clusterd")
	c.must("m1", "systemctl", "reload", "clusterd-ingress")
	c.stillAnswers(caller, "git", "a reload of the proxy")
	fresh, err := c.dialRoute("10.77.0.11:2222")
	c.check(err)
	c.stillAnswers(fresh, "git", "a reload of the proxy")

	c.allow("5432/tcp")
	c.connectsTo("10.77.0.11:5432", "connection reset")
	c.ctl(c.tcpSite("office", "Route=tcp://:5432 port=8080 allow=10.77.0.0/24")...)
	c.connectsTo("10.77.0.11:5432", "office")

	c.refusesTakenPorts()

	c.check(c.lab.Kill("m3"))
	for _, waiting := range []*tcpCaller{caller, fresh} { // of the earlier proxy, and of the present one
		waiting.SetDeadline(time.Now().Add(time.Minute))
		if _, err := waiting.answers.ReadByte(); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("a caller that waits for a dead instance gets %v, want a reset", err)
		}
	}
	c.awaitStatus("tcp://:2222", true)
}

func (c *cluster) refusesTakenPorts() {
	c.Helper()
	c.refused(5, []string{"tcp://:2222 belongs to git.service"}, c.tcpSite("other", "Route=tcp://:2222 port=8080")...)
	c.must("m2", "systemd-run", "--unit=own", "/bin/busybox", "httpd", "-f", "-p", "127.0.0.1:6379")
	c.eventually("the machine's own program listens", soon, func() (string, bool) {
		listening := c.must("m2", "ss", "-ltn")
		return listening, strings.Contains(listening, ":6379")
	})
	c.refused(5, []string{"port 6379 of the ingress machine m2"}, c.tcpSite("other", "Route=tcp://:6379 port=8080")...)
	published := c.file("published.container", site("published", "PublishPort=2222:8080\n"))
	c.refused(5, []string{"published.service needs port 2222"}, "start", published)

	const plain = "[Service]\nExecStart=/var/lib/site plain 9000\n[X-Cluster]\nUpdateSettle=1\nRoute=tcp://:9000\n"
	c.refused(5, []string{"plain.service needs port 9000"}, "start", c.file("plain.service", plain))
	c.ctl("start", c.file("plain.service", plain+"MachineID=m3\n"))
	c.allow("9000/tcp")
	c.connectsTo(tcpFloating+":9000", "plain")
	c.refused(1, []string{"plain.service needs port 9000"}, "ingress", "enable", "--machines", "m1,m2,m3")
}

func TestTCPRouteAtTheLoginPort(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "tcplogin", Machines: 2}))
	c.install("site")
	c.giveIPv6("m1", "m2")
	c.serveSFTP("m1")
	c.allow("22/tcp")
	c.ctl("ingress", "enable")
	git := c.tcpSite("git", "Route=tcp://:22 port=8080")
	c.refused(5, []string{"administrators log in", "--address"}, git...)

	c.ctl("ingress", "enable", "--address", tcpFloating+"/24,fd77::100/64")
	c.ctl(git...)
	closed := []closedPath{
		{"m1", "floating address's login port)", "ufw allow"},
		{"m2", "floating address's login port)", "ufw allow"},
	}
	if fix := c.fixesFromStatus(closed...)[0]; fix != "ufw allow 7429/tcp" {
		t.Errorf("the fix is %q", fix)
	}
	c.followsStatus(closed...)
	serves := func() {
		c.Helper()
		c.connectsTo(tcpFloating+":22", "git")
		for _, m := range c.running() { // the holder, and another machine
			for _, address := range []string{tcpFloating, "[fd77::100]"} {
				c.eventually(m+" reaches "+address, soon, func() (string, bool) {
					answer, _ := c.on(m, "curl", "-sS", "-m", "3", "http://"+address+":22/")
					return answer, strings.HasPrefix(answer, "git")
				})
			}
		}
		c.connectsTo("10.77.0.11:22", "Debian") // sshd's greeting
	}
	serves()
	c.connectsTo(tcpFloating+":7429", "connection reset")
	c.must("m1", "systemctl", "restart", "sftp")
	holder := c.withAddress(tcpFloating, "m1", "m2")
	c.must(holder, "nft", "delete", "table", "inet", "clusterd-ingress-divert")
	serves()
	c.noticesAMissingRule(holder)
	serves()
	c.callsThePortFromAContainer()
	other := slices.DeleteFunc(c.running(), func(m string) bool { return m == holder })[0]
	c.ctl("move", "ingress-address", other)
	serves()
	c.refused(1, []string{"administrators log in"}, "ingress", "enable", "--address=")

	c.ctl("destroy", "--yes", "--set", "git")
	c.eventually("the rules and their service are gone", soon, func() (string, bool) {
		tables := c.must(other, "nft", "list", "tables")
		state, _ := c.on(other, "systemctl", "is-active", "clusterd-ingress-divert")
		return tables + state, !strings.Contains(tables, "divert") && state == "inactive"
	})
}

func (c *cluster) noticesAMissingRule(holder string) {
	c.Helper()
	const broken = "/run/systemd/system/clusterd-ingress-divert.service.d"
	c.must(holder, "sh", "-ec", `mkdir $1; printf '[Service]\nCapabilityBoundingSet=\n' >$1/broken.conf
		systemctl daemon-reload; systemctl stop clusterd-ingress-divert.path clusterd-ingress-divert.service
		nft delete table inet clusterd-ingress-divert`, "sh", broken)
	c.awaitStatus("callers reach the sshd of "+holder, true)
	c.must(holder, "sh", "-ec", "rm -r $1; systemctl daemon-reload", "sh", broken)
	c.awaitStatus("callers reach the sshd", false)
}

// The cluster's name server usually leads a site's name to the machine's own address, which has its sshd.
func (c *cluster) callsThePortFromAContainer() {
	c.Helper()
	c.ctl("ingress", "enable", "--resolve-inside", "*")
	c.ctl(c.tcpSite("runner", "MachineID=m1\nRoute=git.example.org port=8080")...)
	c.eventually("a container reaches the route", soon, func() (string, bool) {
		answer, _ := c.on("m1", inContainer("runner", "timeout", "3", "wget", "-qO-", "http://git.example.org:22")...)
		return answer, strings.HasPrefix(answer, "git")
	})
}

// A published port that becomes a route needs the same port twice: in the update, and in its rollback.
func TestPublishedPortBecomesATCPRoute(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "tcpmigrate", Machines: 1}))
	c.install("site")
	c.allow("2222/tcp")
	c.ctl("ingress", "enable")
	project := func(service, command, lines string) []string {
		const format = "name: forge\nservices:\n  %s:\n    image: busybox\n    init: true\n    command: %s\n" +
			"    volumes: [\"/var/lib/site:/site:ro\"]\n    %s\n"
		dir := c.dir(map[string]string{"compose.yaml": fmt.Sprintf(format, service, command, lines)})
		return []string{"apply", "--yes", "--set", "forge", dir}
	}
	const published = "ports: [\"2222:8080\"]\n    x-cluster: {UpdateSettle: 1}"
	const routed = "x-cluster: {UpdateSettle: 1, Route: \"tcp://:2222 port=8080\"}"
	c.ctl(project("git", "/site published", published)...)
	c.connectsTo("10.77.0.11:2222", "published")
	if r := c.try(project("git", "/bin/false", routed)...); r.code != 9 {
		t.Errorf("want the bad update rolled back: %v", r)
	}
	c.connectsTo("10.77.0.11:2222", "published")
	c.ctl(project("git", "/site routed", routed)...)
	c.connectsTo("10.77.0.11:2222", "routed")
	c.ctl(project("forge", "/site renamed", routed)...)
	c.connectsTo("10.77.0.11:2222", "renamed")
	c.ctl(project("forge", "/site again", published)...)
	c.connectsTo("10.77.0.11:2222", "again")
}

// An upgrade only reloads the proxy, which must keep the ports that the last release has opened.
func TestTCPRoutesAfterAnUpgradeAndAReboot(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "tcpupgrade", Machines: 1, Bin: builtRelease(t, lastRelease)}))
	c.install("site")
	c.allow("25,7429/tcp")
	c.with(lastRelease, "m1").ctl("ingress", "enable", "--address", tcpFloating+"/24")
	c.with(lastRelease, "m1").ctl(c.tcpSite("mail", "Route=tcp://:25 tcp://:22 port=8080")...)
	c.connectsTo(tcpFloating+":25", "mail")
	c.upgrade("m1")
	c.connectsTo(tcpFloating+":25", "mail")
	c.connectsTo(tcpFloating+":22", "mail")

	c.cutPowerAfter("m1", true)
	c.powerOn("m1")
	c.connectsTo(tcpFloating+":25", "mail")
	c.connectsTo(tcpFloating+":22", "mail")
	if listening := c.must("m1", "ss", "-ltn"); strings.Contains(listening, ":22 ") {
		t.Errorf("the port is not free for an sshd that starts later:\n%s", listening)
	}
}
