package network

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestPortsStayClosed changes what surrounds running containers: the firewall, clusterd, and their addresses.
func TestPortsStayClosed(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "stayclosed", Machines: 2}))
	c.Install("site")
	c.Install("caller")
	c.Ctl("ingress", "enable", "--machines", "m1")
	c.Ctl("secret", "set", "staff", c.File("staff", "ann"+website.OfficeHash))
	v := website.Visit(c, "10.77.0.11", false)
	c.Script("m2", "ufw disable")
	guardedContainerStaysClosed(v)
	startingContainerIsClosed(c)
	keptGuardClosesItsPort(v)
	portsObeyTheFirewall(c)
	unpublishedRoutesServe(v)
}

func portsObeyTheFirewall(c *cluster.Cluster) {
	const echo = "[Container]\nImage=busybox\nVolume=/var/lib/caller:/caller:ro\nRunInit=yes\nExec=/caller serve echo\n"
	c.Ctl("start", c.File("echo.container", echo+"PublishPort=7000:7000/udp\n"+
		"PublishPort=7000:7000\n"+cluster.Pinned("m2")))
	caller := needs.Built(c, "bin/helpers/caller", "lab-helpers")
	expect := func(when string, answers bool) {
		for _, protocol := range []string{"udp", "tcp"} {
			c.Eventually(fmt.Sprintf("%s, %s answers: %v", when, protocol, answers), cluster.Soon, func() (string, bool) {
				call := exec.Command("nsenter", "--net="+c.Lab.Netns(), caller, "brief", protocol, cluster.LabAddress("m2"))
				out, err := call.CombinedOutput()
				return string(out), (err == nil) == answers
			})
			c.Must("m1", "/var/lib/caller", protocol, cluster.LabAddress("m2"))
		}
	}
	expect("without a firewall", true)
	c.Script("m2", "ufw --force enable")
	expect("once it is enabled", false)
	c.Script("m2", "ufw allow 7000")
	expect("with a rule", true)
	c.Script("m2", "ufw reload")
	expect("after a reload", true)
	c.Script("m2", "ufw delete allow 7000")
	expect("without the rule", false)
}

func guardedContainerStaysClosed(v website.Visitor) {
	const guarded = "Route=wiki.example.org port=8080 password=staff\n"
	v.Ctl("start", v.File("wiki.container", website.Site("wiki", cluster.Pinned("m2")+guarded)))
	v.InstallHelper("m2", "knock", "knock")
	// A link-local address is usable only after the check for duplicates.
	const awaitAddress = "while ip -6 address | grep -q tentative; do sleep 0.2; done; "
	from := func(addresses []string) string {
		return v.Must("m2", "nsrun", "run", "--rm", "--volume=/var/lib/knock:/knock:ro", "busybox",
			"sh", "-fc", "sleep 1; "+awaitAddress+"/knock "+strings.Join(addresses, " "))
	}
	isClosed := func(when string) {
		v.Gets("https://ann:password@wiki.example.org/", "wiki")
		v.MeetsStatus("https://wiki.example.org/", http.StatusUnauthorized)
		addresses := netprobe.OnSharedBridge(v.Cluster, "m2", "wiki")
		const linkLocal = "ip -6 -o address show eth0 | awk -F'[ /]+' '{print \"[\" $4 \"%eth0]:8080\"}'"
		addresses = append(addresses, strings.Fields(v.Must("m2", cluster.InContainer("wiki", "sh", "-c", linkLocal)...))...)
		if open := from(addresses); open != "" {
			v.Errorf("%s, another container reaches the guarded one at %s", when, open)
		}
	}
	crash := func() { v.Must("m2", "systemctl", "restart", "wiki.service") }
	isClosed("after its start")
	crash()
	isClosed("after a crash")
	v.Must("m2", "systemctl", "restart", "clusterd")
	v.AwaitAlive()
	isClosed("after a restart of clusterd")
	crash()
	isClosed("after a crash since then")
	v.Ctl("restart", "wiki")
	v.Must("m2", "systemctl", "stop", "clusterd")
	crash()
	isClosed("after a crash without clusterd")
	v.Must("m2", "systemctl", "start", "clusterd")
	v.AwaitAlive()
	isClosed("once clusterd is back")
}

// startingContainerIsClosed has a program that listens, and never becomes healthy. Only its image names the port.
func startingContainerIsClosed(c *cluster.Cluster) {
	base, err := lab.Busybox(c.Context())
	c.Check(err)
	config := v1.Config{Env: []string{"PATH=/bin"}, ExposedPorts: map[string]struct{}{"8080/tcp": {}}}
	image, err := mutate.Config(base, config)
	c.Check(err)
	c.Check(c.Lab.Push(c.Context(), map[string]v1.Image{"library/exposing:1": image}))
	const starting = "Image=exposing:1\nHealthCmd=false\nHealthStartPeriod=10m\nNotify=healthy\n"
	const guarded = "Route=slow.example.org password=staff\n"
	c.Ctl("start", "--no-block", c.File("slow.container", website.Site("slow", starting+cluster.Pinned("m2")+guarded)))
	if open := netprobe.FromContainer(c, "m2")(netprobe.OnSharedBridge(c, "m2", "slow")); open != "" {
		c.Errorf("another container reaches the starting one at %s", open)
	}
	c.Ctl("destroy", "--yes", "slow")
}

// keptGuardClosesItsPort adds a password in an update that fails.
func keptGuardClosesItsPort(v website.Visitor) {
	version := func(more, guard string) string {
		options := "PublishPort=9005:8080\n" + more + website.Routed("kept.example.org"+guard) + "MachineID=m2\n"
		return v.File("kept.container", website.Site("kept", options))
	}
	direct := []string{cluster.LabAddress("m2") + ":9005"}
	v.Ctl("start", version("", ""))
	v.Gets("https://kept.example.org/", "kept")
	if netprobe.FromOutside(v.Cluster)(direct) == "" {
		v.Error("without a guard, the port is closed")
	}
	v.Refused(9, nil, "start", "--replace", version("Entrypoint=false\n", " password=staff"))
	v.Gets("https://ann:password@kept.example.org/", "kept")
	v.MeetsStatus("https://kept.example.org/", http.StatusUnauthorized)
	if open := netprobe.FromOutside(v.Cluster)(direct); open != "" {
		v.Errorf("after the rollback, %s leads around the access rule", open)
	}
	v.Ctl("ingress", "drop-guards", "kept.example.org")
	v.Eventually("the port opens with the route", cluster.Soon, func() (string, bool) {
		open := netprobe.FromOutside(v.Cluster)(direct)
		return open, open != ""
	})
}

func unpublishedRoutesServe(v website.Visitor) {
	v.Ctl("apply", "--yes", "--set", "pod", v.DirWith(map[string]string{
		"app.pod":       "[Pod]\n" + cluster.Pinned("m2") + "RoutePort=8080\nRoute=pod.example.org\n",
		"mem.container": website.Site("member", "Pod=app.pod\n"),
	}))
	v.Gets("https://pod.example.org/", "member")
	v.Ctl("start", v.File("git.container", website.Site("git", cluster.Pinned("m2")+"Route=tcp://:2222 port=8080\n")))
	v.Script("m1", "ufw allow 2222/tcp")
	website.ConnectsTo(v.Cluster, "10.77.0.11:2222", "git")
	for _, m := range []string{"m1", "m2"} {
		web := func(version string) string {
			options := website.Routed(m+".example.org") + "UpdateOrder=start-first\nMachineID=" + m + "\n"
			return v.File("web"+m+".container", website.Site(version, options))
		}
		v.Ctl("start", web("one"))
		v.Gets("https://"+m+".example.org/", "one")
		v.LosesNoRequest("https://"+m+".example.org/", func() { v.Ctl("start", "--replace", web("two")) })
		v.Gets("https://"+m+".example.org/", "two")
	}
}
