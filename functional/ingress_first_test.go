package functional

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// lone is a cluster of one machine with a client, and a web server that starts first.
type lone struct{ overlay }

func loneWeb(command, version string) string {
	return member("shop.network", command, "ContainerName=front\nEnvironment=VERSION="+version+"\nSecret=token\n"+
		"HealthCmd=/caller tcp localhost\nHealthInterval=1s\nNotify=healthy\n"+
		"[X-Cluster]\nRoute=shop.example.org\nRoutePort=7000\nUpdateSettle=1\n")
}

// TestStartFirst replaces a single instance under load.
func TestStartFirst(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "first", Machines: 1}))
	c.installCaller()
	dir := c.dir(map[string]string{
		"shop.network":     overlayNetwork,
		"client.container": member("shop.network", "sleep infinity", pinned("m1")),
		"web.container":    loneWeb("/caller serve %N", "1"),
	})
	l := lone{overlay{c, dir}}
	l.setSecret("token", "one")
	c.ctl("apply", "--yes", "--set", "shop", dir)
	l.reaches("client", "web", "web")
	for _, step := range []struct {
		name string
		do   func(lone)
	}{
		{"update", lone.updates},
		{"bad update", lone.keepsOldCopy},
		{"restart and new secret", lone.restarts},
	} {
		t.Run(step.name, func(t *testing.T) {
			l := lone{overlay{newCluster(t, c.lab), dir}}
			l.failsNoCall("front", func() { step.do(l); l.hasNoStandIn() })
		})
	}
}

func (l lone) write(text string) {
	if err := os.WriteFile(filepath.Join(l.dir, "web.container"), []byte(text), 0o644); err != nil {
		l.Fatal(err)
	}
}

func (l lone) hasNoStandIn() {
	l.eventually("no stand-in is left", soon, func() (string, bool) {
		seen := l.ctl("list-units") + l.ctl("network", "list", "shop") + l.must("m1", "sh", "-c", "nsrun ps --all; systemctl list-unit-files 'cluster-*' || true")
		return seen, !strings.Contains(seen, "standin") && !strings.Contains(seen, "stand-in")
	})
}

func (l lone) updates() {
	l.write(loneWeb("/caller serve %N", "2"))
	l.ctl("apply", "--yes", "--set", "shop", l.dir)
	if got := l.must("m1", "nsrun", "exec", "front", "sh", "-c", "echo $VERSION"); got != "2" {
		l.Errorf("web runs version %q", got)
	}
	if events := l.ctl("events", "web"); !strings.Contains(events, "as a surge instance") {
		l.Errorf("no event tells of the stand-in:\n%s", events)
	}
}

func (l lone) keepsOldCopy() {
	before := l.identities(l.active("web"))
	l.write(loneWeb(`sh -c "echo no database for %N; exit 3"`, "3"))
	l.refused(9, []string{"| no database for web\n"}, "apply", "--yes", "--set", "shop", l.dir)
	l.hasNoStandIn()
	if now := l.identities(l.active("web")); now != before {
		l.Errorf("the old copy was %s, and is %s", before, now)
	}
	if journal := l.ctl("journal", "--lines=50", "web"); !strings.Contains(journal, "no database for web") {
		l.Errorf("the unit's journal lacks the stand-in's lines:\n%s", journal)
	}
}

func (l lone) restarts() {
	before := l.identities(l.active("web"))
	if l.ctl("restart", "web"); l.identities(l.active("web")) == before {
		l.Errorf("web was not restarted: %s", before)
	}
	l.setSecret("token", "two")
	if got := l.must("m1", "nsrun", "exec", "front", "cat", "/run/secrets/token"); got != "two" {
		l.Errorf("web has the secret %q", got)
	}
}
