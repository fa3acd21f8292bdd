package install

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/walkthrough"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestTutorialOnAStockGuest types the tutorial's part for one server, for a virtual machine with
// Debian 12's kernel, AppArmor, needrestart and ufw.
//
//test:heavy it needs an emulator
func TestTutorialOnAStockGuest(t *testing.T) {
	guest := needs.Built(t, "bin/guests/bookworm", "bin/guests/bookworm")
	cluster.RunAlone(t)
	f := freshlab.Boot(t, lab.Options{Name: "stock", Machines: 1})
	acme := f.ServeACME("10.77.0.11")
	prepareTutorial(f, t)
	f.ReplaceByGuests(map[string]string{"m1": guest})

	steps := walkthrough.NewReader(t, f.Lab).Steps("first-cluster")
	moreServers := slices.IndexFunc(steps, func(s walkthrough.Shown) bool {
		return strings.Contains(s.Command, "root@m2")
	})
	f.TypeSteps(steps[:moreServers], "10.77.0.", "--acme letsencrypt", acme)
	if t.Failed() {
		return
	}
	f.Answers("clusterctl compose exec -T web cat /proc/1/attr/current", 0, "nsrun-default (enforce)")
	aptRestartsNoUnit(f, "m1")
}

// aptRestartsNoUnit installs a package and replaces the C library, which needrestart must notice.
func aptRestartsNoUnit(f *freshlab.Hosts, server string) {
	// systemd expands a pattern in no fixed order, so each unit gets one line of a sorted list.
	const ours = "systemctl show -p Id,InvocationID,SubState 'site*.service' clusterd.service " +
		"clusterd-ingress.service clusterd-overlay.service | grep . | paste - - - | sort"
	const theirs = "systemctl show -p InvocationID ssh.service"
	oursBefore := f.OnGuest(server, ours)
	if !strings.Contains(oursBefore, "site-web") {
		f.Fatalf("the site's unit is not among these:\n%s", oursBefore)
	}
	theirsBefore := f.OnGuest(server, theirs)
	said := f.OnGuest(server, "DEBIAN_FRONTEND=noninteractive apt-get install -y --reinstall tcpdump libc6")
	f.Log(said)
	if after := f.OnGuest(server, ours); after != oursBefore {
		f.Errorf("after apt-get install:\n%s\nbefore:\n%s", after, oursBefore)
	}
	if f.OnGuest(server, theirs) == theirsBefore {
		f.Error("needrestart has not restarted sshd either, so this test proves nothing")
	}
	f.Answers("curl -sS https://www.example.org", 0, "Hello")
}
