package ingress

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

const tcpFloating = "10.77.0.100"

func stillAnswers(c *cluster.Cluster, caller *website.TCPCaller, name, after string) {
	c.Helper()
	if answer := caller.Ask(); answer != name {
		c.Errorf("after %s, the connection answers %q, want %q", after, answer, name)
	}
}

// tcpSite is a set with one site on its overlay network. lines are for [X-Cluster].
func tcpSite(c *cluster.Cluster, name, lines string) []string {
	return []string{"apply", "--yes", "--set", name, c.DirWith(map[string]string{
		name + ".network":   netprobe.OverlayNetwork,
		name + ".container": website.Site(name, "Network="+name+".network\n[X-Cluster]\nUpdateSettle=1\n"+lines+"\n"),
	})}
}

func TestTCPRoutes(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "tcp", Config: cluster.QuickLeases}))
	c.Install("site")
	c.Ctl("ingress", "enable", "--machines", "m1,m2", "--address", tcpFloating+"/24")
	plan := c.Try(tcpSite(c, "git", "MachineID=m3\nRoute=tcp://:2222 tcp://:25 port=8080")...)
	if plan.Code != 0 || !strings.Contains(plan.Stdout, "tcp://:2222 becomes public, under all names of the ingress") {
		t.Fatalf("want a plan that names the port as public: %v", plan)
	}
	diagnosis.FollowsStatus(c,
		diagnosis.ClosedPath{Machine: "m1", What: "TCP routes can't reach 25/tcp, 2222/tcp", FixHas: "ufw allow"},
		diagnosis.ClosedPath{Machine: "m2", What: "TCP routes can't reach 25/tcp, 2222/tcp", FixHas: "ufw allow"})
	website.ConnectsTo(c, "10.77.0.12:25", "git")
	website.ConnectsTo(c, tcpFloating+":2222", "git")

	caller := website.ConnectsTo(c, "10.77.0.11:2222", "git")
	c.Ctl(tcpSite(c, "office", "Route=tcp://:5432 port=8080 allow=192.0.2.0/24")...)
	stillAnswers(c, caller, "git", "a change of routes")
	c.Must("m1", "systemctl", "restart", "clusterd")
	stillAnswers(c, caller, "git", "a restart of clusterd")
	c.Must("m1", "systemctl", "reload", "clusterd-ingress")
	stillAnswers(c, caller, "git", "a reload of the proxy")
	fresh, err := website.DialRoute(c, "10.77.0.11:2222")
	c.Check(err)
	stillAnswers(c, fresh, "git", "a reload of the proxy")

	c.Allow("5432/tcp")
	website.ConnectsTo(c, "10.77.0.11:5432", "connection reset")
	c.Ctl(tcpSite(c, "office", "Route=tcp://:5432 port=8080 allow=10.77.0.0/24")...)
	website.ConnectsTo(c, "10.77.0.11:5432", "office")

	refusesTakenPorts(c)

	c.Check(c.Lab.Kill("m3"))
	for _, waiting := range []*website.TCPCaller{caller, fresh} { // of the earlier proxy, and of the present one
		waiting.SetDeadline(time.Now().Add(time.Minute))
		if _, err := waiting.Answers.ReadByte(); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("a caller that waits for a dead instance gets %v, want a reset", err)
		}
	}
	diagnosis.AwaitStatus(c, "tcp://:2222", true)
}

func refusesTakenPorts(c *cluster.Cluster) {
	c.Helper()
	c.Refused(5, []string{"tcp://:2222 belongs to git.service"}, tcpSite(c, "other", "Route=tcp://:2222 port=8080")...)
	c.Must("m2", "systemd-run", "--unit=own", "/bin/busybox", "httpd", "-f", "-p", "127.0.0.1:6379")
	c.Eventually("the machine's own program listens", cluster.Soon, func() (string, bool) {
		listening := c.Must("m2", "ss", "-ltn")
		return listening, strings.Contains(listening, ":6379")
	})
	c.Refused(5, []string{"port 6379 of the ingress machine m2"}, tcpSite(c, "other", "Route=tcp://:6379 port=8080")...)
	published := c.File("published.container", website.Site("published", "PublishPort=2222:8080\n"))
	c.Refused(5, []string{"published.service needs port 2222"}, "start", published)

	const plain = "[Service]\nExecStart=/var/lib/site plain 9000\n[X-Cluster]\nUpdateSettle=1\nRoute=tcp://:9000\n"
	c.Refused(5, []string{"plain.service needs port 9000"}, "start", c.File("plain.service", plain))
	c.Ctl("start", c.File("plain.service", plain+"MachineID=m3\n"))
	c.Allow("9000/tcp")
	website.ConnectsTo(c, tcpFloating+":9000", "plain")
	c.Refused(1, []string{"plain.service needs port 9000"}, "ingress", "enable", "--machines", "m1,m2,m3")
}

func TestTCPRouteAtTheLoginPort(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "tcplogin", Machines: 2}))
	c.Install("site")
	website.GiveIPv6(c, "m1", "m2")
	storage.ServeSFTP(c, "m1")
	c.Allow("22/tcp")
	c.Ctl("ingress", "enable")
	git := tcpSite(c, "git", "Route=tcp://:22 port=8080")
	c.Refused(5, []string{"administrators log in", "--address"}, git...)

	c.Ctl("ingress", "enable", "--address", tcpFloating+"/24,fd77::100/64")
	c.Ctl(git...)
	closed := []diagnosis.ClosedPath{
		{Machine: "m1", What: "floating address's login port)", FixHas: "ufw allow"},
		{Machine: "m2", What: "floating address's login port)", FixHas: "ufw allow"},
	}
	if fix := diagnosis.FixesFromStatus(c, closed...)[0]; fix != "ufw allow 7429/tcp" {
		t.Errorf("the fix is %q", fix)
	}
	diagnosis.FollowsStatus(c, closed...)
	serves := func() {
		c.Helper()
		website.ConnectsTo(c, tcpFloating+":22", "git")
		for _, m := range c.Running() { // the holder, and another machine
			for _, address := range []string{tcpFloating, "[fd77::100]"} {
				c.Eventually(m+" reaches "+address, cluster.Soon, func() (string, bool) {
					answer, _ := c.On(m, "curl", "-sS", "-m", "3", "http://"+address+":22/")
					return answer, strings.HasPrefix(answer, "git")
				})
			}
		}
		website.ConnectsTo(c, "10.77.0.11:22", "Debian") // sshd's greeting
	}
	serves()
	website.ConnectsTo(c, tcpFloating+":7429", "connection reset")
	c.Must("m1", "systemctl", "restart", "sftp")
	holder := website.WithAddress(c, tcpFloating, "m1", "m2")
	c.Must(holder, "nft", "delete", "table", "inet", "clusterd-ingress-divert")
	serves()
	noticesAMissingRule(c, holder)
	serves()
	callsThePortFromAContainer(c)
	other := slices.DeleteFunc(c.Running(), func(m string) bool { return m == holder })[0]
	c.Ctl("move", "ingress-address", other)
	serves()
	c.Refused(1, []string{"administrators log in"}, "ingress", "enable", "--address=")

	c.Ctl("destroy", "--yes", "--set", "git")
	c.Eventually("the rules and their service are gone", cluster.Soon, func() (string, bool) {
		tables := c.Must(other, "nft", "list", "tables")
		state, _ := c.On(other, "systemctl", "is-active", "clusterd-ingress-divert")
		return tables + state, !strings.Contains(tables, "divert") && state == "inactive"
	})
}

func noticesAMissingRule(c *cluster.Cluster, holder string) {
	c.Helper()
	const broken = "/run/systemd/system/clusterd-ingress-divert.service.d"
	c.Must(holder, "sh", "-ec", `mkdir $1; printf '[Service]\nCapabilityBoundingSet=\n' >$1/broken.conf
		systemctl daemon-reload; systemctl stop clusterd-ingress-divert.path clusterd-ingress-divert.service
		nft delete table inet clusterd-ingress-divert`, "sh", broken)
	diagnosis.AwaitStatus(c, "callers reach the sshd of "+holder, true)
	c.Must(holder, "sh", "-ec", "rm -r $1; systemctl daemon-reload", "sh", broken)
	diagnosis.AwaitStatus(c, "callers reach the sshd", false)
}

// The cluster's name server usually leads a site's name to the machine's own address, which has its sshd.
func callsThePortFromAContainer(c *cluster.Cluster) {
	c.Helper()
	c.Ctl("ingress", "enable", "--resolve-inside", "*")
	c.Ctl(tcpSite(c, "runner", "MachineID=m1\nRoute=git.example.org port=8080")...)
	c.Eventually("a container reaches the route", cluster.Soon, func() (string, bool) {
		answer, _ := c.On("m1", cluster.InContainer("runner", "timeout", "3", "wget", "-qO-", "http://git.example.org:22")...)
		return answer, strings.HasPrefix(answer, "git")
	})
}

// A published port that becomes a route needs the same port twice: in the update, and in its rollback.
func TestPublishedPortBecomesATCPRoute(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "tcpmigrate", Machines: 1}))
	c.Install("site")
	c.Allow("2222/tcp")
	c.Ctl("ingress", "enable")
	project := func(service, command, lines string) []string {
		const format = "name: forge\nservices:\n  %s:\n    image: busybox\n    init: true\n    command: %s\n" +
			"    volumes: [\"/var/lib/site:/site:ro\"]\n    %s\n"
		dir := c.DirWith(map[string]string{"compose.yaml": fmt.Sprintf(format, service, command, lines)})
		return []string{"apply", "--yes", "--set", "forge", dir}
	}
	const published = "ports: [\"2222:8080\"]\n    x-cluster: {UpdateSettle: 1}"
	const routed = "x-cluster: {UpdateSettle: 1, Route: \"tcp://:2222 port=8080\"}"
	c.Ctl(project("git", "/site published", published)...)
	website.ConnectsTo(c, "10.77.0.11:2222", "published")
	if r := c.Try(project("git", "/bin/false", routed)...); r.Code != 9 {
		t.Errorf("want the bad update rolled back: %v", r)
	}
	website.ConnectsTo(c, "10.77.0.11:2222", "published")
	c.Ctl(project("git", "/site routed", routed)...)
	website.ConnectsTo(c, "10.77.0.11:2222", "routed")
	c.Ctl(project("forge", "/site renamed", routed)...)
	website.ConnectsTo(c, "10.77.0.11:2222", "renamed")
	c.Ctl(project("forge", "/site again", published)...)
	website.ConnectsTo(c, "10.77.0.11:2222", "again")
}

// An upgrade only reloads the proxy, which must keep the ports that the last release has opened.
func TestTCPRoutesAfterAnUpgradeAndAReboot(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "tcpupgrade", Machines: 1,
		Bin: packaging.BuiltRelease(t, packaging.LastRelease)}))
	c.Install("site")
	c.Allow("25,7429/tcp")
	c.With(packaging.LastRelease, "m1").Ctl("ingress", "enable", "--address", tcpFloating+"/24")
	c.With(packaging.LastRelease, "m1").Ctl(tcpSite(c, "mail", "Route=tcp://:25 tcp://:22 port=8080")...)
	website.ConnectsTo(c, tcpFloating+":25", "mail")
	packaging.Upgrade(c, "m1")
	website.ConnectsTo(c, tcpFloating+":25", "mail")
	website.ConnectsTo(c, tcpFloating+":22", "mail")

	c.CutPowerAfter("m1", true)
	c.PowerOn("m1")
	website.ConnectsTo(c, tcpFloating+":25", "mail")
	website.ConnectsTo(c, tcpFloating+":22", "mail")
	if listening := c.Must("m1", "ss", "-ltn"); strings.Contains(listening, ":22 ") {
		t.Errorf("the port is not free for an sshd that starts later:\n%s", listening)
	}
}
