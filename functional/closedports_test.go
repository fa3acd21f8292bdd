package functional

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestPortsStayClosed changes what surrounds running containers: the firewall, clusterd, and their addresses.
func TestPortsStayClosed(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "stayclosed", Machines: 2}))
	c.install("site")
	c.install("caller")
	c.ctl("ingress", "enable", "--machines", "m1")
	c.ctl("secret", "set", "staff", c.file("staff", "ann"+officeHash))
	v := c.visit("10.77.0.11", false)
	c.script("m2", "ufw disable")
	v.guardedContainerStaysClosed()
	c.startingContainerIsClosed()
	v.keptGuardClosesItsPort()
	c.portsObeyTheFirewall()
	v.unpublishedRoutesServe()
}

func (c *cluster) portsObeyTheFirewall() {
	const echo = "[Container]\nImage=busybox\nVolume=/var/lib/caller:/caller:ro\nRunInit=yes\nExec=/caller serve echo\n"
	c.ctl("start", c.file("echo.container", echo+"PublishPort=7000:7000/udp\nPublishPort=7000:7000\n"+pinned("m2")))
	caller := needs.Built(c, "../bin/helpers/caller", "lab-helpers")
	expect := func(when string, answers bool) {
		for _, protocol := range []string{"udp", "tcp"} {
			c.eventually(fmt.Sprintf("%s, %s answers: %v", when, protocol, answers), soon, func() (string, bool) {
				call := exec.Command("nsenter", "--net="+c.lab.Netns(), caller, "brief", protocol, labAddress("m2"))
				out, err := call.CombinedOutput()
				return string(out), (err == nil) == answers
			})
			c.must("m1", "/var/lib/caller", protocol, labAddress("m2"))
		}
	}
	expect("without a firewall", true)
	c.script("m2", "ufw --force enable")
	expect("once it is enabled", false)
	c.script("m2", "ufw allow 7000")
	expect("with a rule", true)
	c.script("m2", "ufw reload")
	expect("after a reload", true)
	c.script("m2", "ufw delete allow 7000")
	expect("without the rule", false)
}

func (v visitor) guardedContainerStaysClosed() {
	const guarded = "Route=wiki.example.org port=8080 password=staff\n"
	v.ctl("start", v.file("wiki.container", site("wiki", pinned("m2")+guarded)))
	v.installHelper("m2", "knock", "knock")
	// A link-local address is usable only after the check for duplicates.
	const awaitAddress = "while ip -6 address | grep -q tentative; do sleep 0.2; done; "
	from := func(addresses []string) string {
		return v.must("m2", "nsrun", "run", "--rm", "--volume=/var/lib/knock:/knock:ro", "busybox",
			"sh", "-fc", "sleep 1; "+awaitAddress+"/knock "+strings.Join(addresses, " "))
	}
	isClosed := func(when string) {
		v.gets("https://ann:password@wiki.example.org/", "wiki")
		v.meetsStatus("https://wiki.example.org/", http.StatusUnauthorized)
		addresses := v.onSharedBridge("m2", "wiki")
		const linkLocal = "ip -6 -o address show eth0 | awk -F'[ /]+' '{print \"[\" $4 \"%eth0]:8080\"}'"
		addresses = append(addresses, strings.Fields(v.must("m2", inContainer("wiki", "sh", "-c", linkLocal)...))...)
		if open := from(addresses); open != "" {
			v.Errorf("%s, another container reaches the guarded one at %s", when, open)
		}
	}
	crash := func() { v.must("m2", "systemctl", "restart", "wiki.service") }
	isClosed("after its start")
	crash()
	isClosed("after a crash")
	v.must("m2", "systemctl", "restart", "clusterd")
	v.awaitAlive()
	isClosed("after a restart of clusterd")
	crash()
	isClosed("after a crash since then")
	v.ctl("restart", "wiki")
	v.must("m2", "systemctl", "stop", "clusterd")
	crash()
	isClosed("after a crash without clusterd")
	v.must("m2", "systemctl", "start", "clusterd")
	v.awaitAlive()
	isClosed("once clusterd is back")
}

// startingContainerIsClosed has a program that listens, and never becomes healthy. Only its image names the port.
func (c *cluster) startingContainerIsClosed() {
	base, err := lab.Busybox(c.Context())
	c.check(err)
	config := v1.Config{Env: []string{"PATH=/bin"}, ExposedPorts: map[string]struct{}{"8080/tcp": {}}}
	image, err := mutate.Config(base, config)
	c.check(err)
	c.check(c.lab.Push(c.Context(), map[string]v1.Image{"library/exposing:1": image}))
	const starting = "Image=exposing:1\nHealthCmd=false\nHealthStartPeriod=10m\nNotify=healthy\n"
	const guarded = "Route=slow.example.org password=staff\n"
	c.ctl("start", "--no-block", c.file("slow.container", site("slow", starting+pinned("m2")+guarded)))
	if open := c.fromContainer("m2")(c.onSharedBridge("m2", "slow")); open != "" {
		c.Errorf("another container reaches the starting one at %s", open)
	}
	c.ctl("destroy", "--yes", "slow")
}

// keptGuardClosesItsPort adds a password in an update that fails.
func (v visitor) keptGuardClosesItsPort() {
	version := func(more, guard string) string {
		options := "PublishPort=9005:8080\n" + more + routed("kept.example.org"+guard) + "MachineID=m2\n"
		return v.file("kept.container", site("kept", options))
	}
	direct := []string{labAddress("m2") + ":9005"}
	v.ctl("start", version("", ""))
	v.gets("https://kept.example.org/", "kept")
	if v.fromOutside(direct) == "" {
		v.Error("without a guard, the port is closed")
	}
	v.refused(9, nil, "start", "--replace", version("Entrypoint=false\n", " password=staff"))
	v.gets("https://ann:password@kept.example.org/", "kept")
	v.meetsStatus("https://kept.example.org/", http.StatusUnauthorized)
	if open := v.fromOutside(direct); open != "" {
		v.Errorf("after the rollback, %s leads around the access rule", open)
	}
	v.ctl("ingress", "drop-guards", "kept.example.org")
	v.eventually("the port opens with the route", soon, func() (string, bool) {
		open := v.fromOutside(direct)
		return open, open != ""
	})
}

func (v visitor) unpublishedRoutesServe() {
	v.ctl("apply", "--yes", "--set", "pod", v.dir(map[string]string{
		"app.pod":       "[Pod]\n" + pinned("m2") + "RoutePort=8080\nRoute=pod.example.org\n",
		"mem.container": site("member", "Pod=app.pod\n"),
	}))
	v.gets("https://pod.example.org/", "member")
	v.ctl("start", v.file("git.container", site("git", pinned("m2")+"Route=tcp://:2222 port=8080\n")))
	v.script("m1", "ufw allow 2222/tcp")
	v.connectsTo("10.77.0.11:2222", "git")
	for _, m := range []string{"m1", "m2"} {
		web := func(version string) string {
			options := routed(m+".example.org") + "UpdateOrder=start-first\nMachineID=" + m + "\n"
			return v.file("web"+m+".container", site(version, options))
		}
		v.ctl("start", web("one"))
		v.gets("https://"+m+".example.org/", "one")
		v.losesNoRequest("https://"+m+".example.org/", func() { v.ctl("start", "--replace", web("two")) })
		v.gets("https://"+m+".example.org/", "two")
	}
}
