package releases

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/lab"
)

// lone is a cluster of one machine with a client, and a web server that starts first.
type lone struct{ netprobe.Overlay }

func loneWeb(command, version string) string {
	return netprobe.Member("shop.network", command, "ContainerName=front\nEnvironment=VERSION="+version+"\nSecret=token\n"+
		"HealthCmd=/caller tcp localhost\nHealthInterval=1s\nNotify=healthy\n"+
		"[X-Cluster]\nRoute=shop.example.org\nRoutePort=7000\nUpdateSettle=1\n")
}

// TestStartFirst replaces a single instance under load.
func TestStartFirst(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "first", Machines: 1}))
	c.InstallCaller()
	dir := c.DirWith(map[string]string{
		"shop.network":     netprobe.OverlayNetwork,
		"client.container": netprobe.Member("shop.network", "sleep infinity", cluster.Pinned("m1")),
		"web.container":    loneWeb("/caller serve %N", "1"),
	})
	l := lone{netprobe.Overlay{Cluster: c, Dir: dir}}
	l.SetSecret("token", "one")
	c.Ctl("apply", "--yes", "--set", "shop", dir)
	l.Reaches("client", "web", "web")
	for _, step := range []struct {
		name string
		do   func(lone)
	}{
		{"update", lone.updates},
		{"bad update", lone.keepsOldCopy},
		{"restart and new secret", lone.restarts},
	} {
		t.Run(step.name, func(t *testing.T) {
			l := lone{netprobe.Overlay{Cluster: cluster.New(t, c.Lab), Dir: dir}}
			l.FailsNoCall("front", func() {
				step.do(l)
				l.hasNoStandIn()
			})
		})
	}
}

func (l lone) write(text string) {
	if err := os.WriteFile(filepath.Join(l.Dir, "web.container"), []byte(text), 0o644); err != nil {
		l.Fatal(err)
	}
}

func (l lone) hasNoStandIn() {
	l.Eventually("no stand-in is left", cluster.Soon, func() (string, bool) {
		seen := l.Ctl("list-units") + l.Ctl("network", "list", "shop") + l.Must("m1", "sh", "-c", "nsrun ps --all; systemctl list-unit-files 'cluster-*' || true")
		return seen, !strings.Contains(seen, "standin") && !strings.Contains(seen, "stand-in")
	})
}

func (l lone) updates() {
	l.write(loneWeb("/caller serve %N", "2"))
	l.Ctl("apply", "--yes", "--set", "shop", l.Dir)
	if got := l.Must("m1", "nsrun", "exec", "front", "sh", "-c", "echo $VERSION"); got != "2" {
		l.Errorf("web runs version %q", got)
	}
	if events := l.Ctl("events", "web"); !strings.Contains(events, "as a surge instance") {
		l.Errorf("no event tells of the stand-in:\n%s", events)
	}
}

func (l lone) keepsOldCopy() {
	before := l.Identities(l.Active("web"))
	l.write(loneWeb(`sh -c "echo no database for %N; exit 3"`, "3"))
	l.Refused(9, []string{"| no database for web\n"}, "apply", "--yes", "--set", "shop", l.Dir)
	l.hasNoStandIn()
	if now := l.Identities(l.Active("web")); now != before {
		l.Errorf("the old copy was %s, and is %s", before, now)
	}
	if journal := l.Ctl("journal", "--lines=50", "web"); !strings.Contains(journal, "no database for web") {
		l.Errorf("the unit's journal lacks the stand-in's lines:\n%s", journal)
	}
}

func (l lone) restarts() {
	before := l.Identities(l.Active("web"))
	if l.Ctl("restart", "web"); l.Identities(l.Active("web")) == before {
		l.Errorf("web was not restarted: %s", before)
	}
	l.SetSecret("token", "two")
	if got := l.Must("m1", "nsrun", "exec", "front", "cat", "/run/secrets/token"); got != "two" {
		l.Errorf("web has the secret %q", got)
	}
}
