package functional

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// twoPorts is a cluster whose ingress machine is m1. Its sites run on m2, each with a public port
// and a guarded one.
type twoPorts struct{ visitor }

var twoPortSites = []string{"member", "published", "pod", "plain"}

func newTwoPorts(t *testing.T, name string) twoPorts {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: name, Machines: 2}))
	c.install("site")
	c.ctl("ingress", "enable", "--machines", "m1")
	return twoPorts{c.visit("10.77.0.11", false)}
}

// portPair are the ports of a site.
type portPair struct{ public, admin int }

func (p portPair) command() string {
	return fmt.Sprintf("/bin/sh -c \"/var/lib/site admin %d & exec /var/lib/site public %d\"\n", p.admin, p.public)
}

func (p portPair) routes(name string) string {
	return fmt.Sprintf("[X-Cluster]\nMachineID=m2\nUpdateSettle=1\nRoute=%s.example.org port=%d\nRoute=admin.%[1]s.example.org port=%[3]d allow=10.77.0.0/24\n", name, p.public, p.admin)
}

// deploy returns the plan. The pod keeps its ports, since a swap is refused for it.
func (p twoPorts) deploy(public, admin int) string {
	p.Helper()
	const container = "[Container]\nImage=busybox\nVolume=/var/lib/site:/var/lib/site:ro\nRunInit=yes\nExec="
	ports, pod := portPair{public, admin}, portPair{9000, 9001}
	return p.ctl("apply", "--yes", "--set", "ports", p.dir(map[string]string{
		"ports.network":       overlayNetwork,
		"member.container":    container + ports.command() + "Network=ports.network\n" + ports.routes("member"),
		"published.container": container + ports.command() + "PublishPort=9100:9000\nPublishPort=9001\n" + ports.routes("published"),
		"group.pod":           "[Pod]\nNetwork=ports.network\n" + pod.routes("pod"),
		"inpod.container":     container + pod.command() + "Pod=group.pod\n[X-Cluster]\nUpdateSettle=1\n",
		"plain.service":       "[Service]\nExecStart=" + ports.command() + ports.routes("plain"),
		"www.service":         sleeper("") + "[X-Cluster]\nUpdateSettle=1\nRoute=www.example.org redirect=member.example.org\n",
	}))
}

func (p twoPorts) servesAll() {
	p.Helper()
	for _, name := range twoPortSites {
		p.gets("https://"+name+".example.org/", "public")
		p.gets("https://admin."+name+".example.org/", "admin")
	}
}

// staysPublic calls the public routes during a change.
func (p twoPorts) staysPublic(change func()) {
	var callers sync.WaitGroup
	defer callers.Wait()
	ctx, cancel := context.WithCancel(p.Context())
	defer cancel()
	for _, name := range twoPortSites {
		callers.Go(func() {
			for backoff.Sleep(ctx, 10*time.Millisecond) {
				if body, _ := p.request("GET", "https://"+name+".example.org/"); strings.HasPrefix(body, "admin") {
					p.Errorf("the public route of %s has reached the guarded port", name)
					return
				}
			}
		})
	}
	change()
}

func TestRoutesWithTheirOwnPorts(t *testing.T) {
	p := newTwoPorts(t, "ports")
	plan := p.deploy(9000, 9001)
	if strings.Count(plan, ".org becomes public") != len(twoPortSites) || strings.Contains(plan, "bypassed") {
		t.Errorf("want the public routes, and no way around a guard:\n%s", plan)
	}
	if !strings.Contains(plan, "9100/tcp of published.service") || !strings.Contains(plan, "of published.service is closed") {
		t.Errorf("want both published ports:\n%s", plan)
	}
	p.servesAll()
	p.staysPublic(func() {
		p.losesNoRequest("https://member.example.org/", func() { plan = p.deploy(9001, 9000) })
		p.servesAll()
	})
	if strings.Contains(plan, "becomes public") {
		t.Errorf("the swap opens nothing, but the plan is:\n%s", plan)
	}
}
