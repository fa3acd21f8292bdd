package ingress

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

var twoPortSites = []string{"member", "published", "pod", "plain"}

// portPair are the ports of a site.
type portPair struct{ public, admin int }

func (p portPair) command() string {
	return fmt.Sprintf("/bin/sh -c \"/var/lib/site admin %d & exec /var/lib/site public %d\"\n", p.admin, p.public)
}

func (p portPair) routes(name string) string {
	return fmt.Sprintf("[X-Cluster]\nMachineID=m2\nUpdateSettle=1\nRoute=%s.example.org port=%d\nRoute=admin.%[1]s.example.org port=%[3]d allow=10.77.0.0/24\n", name, p.public, p.admin)
}

// deploy returns the plan. The pod keeps its ports, since a swap is refused for it.
func deploy(p website.TwoPorts, public, admin int) string {
	p.Helper()
	const container = "[Container]\nImage=busybox\nVolume=/var/lib/site:/var/lib/site:ro\nRunInit=yes\nExec="
	ports, pod := portPair{public, admin}, portPair{9000, 9001}
	return p.Ctl("apply", "--yes", "--set", "ports", p.DirWith(map[string]string{
		"ports.network":       netprobe.OverlayNetwork,
		"member.container":    container + ports.command() + "Network=ports.network\n" + ports.routes("member"),
		"published.container": container + ports.command() + "PublishPort=9100:9000\nPublishPort=9001\n" + ports.routes("published"),
		"group.pod":           "[Pod]\nNetwork=ports.network\n" + pod.routes("pod"),
		"inpod.container":     container + pod.command() + "Pod=group.pod\n[X-Cluster]\nUpdateSettle=1\n",
		"plain.service":       "[Service]\nExecStart=" + ports.command() + ports.routes("plain"),
		"www.service":         cluster.Sleeper("") + "[X-Cluster]\nUpdateSettle=1\nRoute=www.example.org redirect=member.example.org\n",
	}))
}

func servesAll(p website.TwoPorts) {
	p.Helper()
	for _, name := range twoPortSites {
		p.Gets("https://"+name+".example.org/", "public")
		p.Gets("https://admin."+name+".example.org/", "admin")
	}
}

// staysPublic calls the public routes during a change.
func staysPublic(p website.TwoPorts, change func()) {
	var callers sync.WaitGroup
	defer callers.Wait()
	ctx, cancel := context.WithCancel(p.Context())
	defer cancel()
	for _, name := range twoPortSites {
		callers.Go(func() {
			for backoff.Sleep(ctx, 10*time.Millisecond) {
				if body, _ := p.Request("GET", "https://"+name+".example.org/"); strings.HasPrefix(body, "admin") {
					p.Errorf("the public route of %s has reached the guarded port", name)
					return
				}
			}
		})
	}
	change()
}

func TestRoutesWithTheirOwnPorts(t *testing.T) {
	p := website.NewTwoPorts(t, "ports")
	plan := deploy(p, 9000, 9001)
	if strings.Count(plan, ".org becomes public") != len(twoPortSites) || strings.Contains(plan, "bypassed") {
		t.Errorf("want the public routes, and no way around a guard:\n%s", plan)
	}
	if !strings.Contains(plan, "9100/tcp of published.service") || !strings.Contains(plan, "of published.service is closed") {
		t.Errorf("want both published ports:\n%s", plan)
	}
	servesAll(p)
	staysPublic(p, func() {
		p.LosesNoRequest("https://member.example.org/", func() { plan = deploy(p, 9001, 9000) })
		servesAll(p)
	})
	if strings.Contains(plan, "becomes public") {
		t.Errorf("the swap opens nothing, but the plan is:\n%s", plan)
	}
}
