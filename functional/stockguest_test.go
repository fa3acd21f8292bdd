package functional

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestTutorialOnAStockGuest types the tutorial's part for one server, for a virtual machine with
// Debian 12's kernel, AppArmor, needrestart and ufw.
//
//test:heavy it needs an emulator
func TestTutorialOnAStockGuest(t *testing.T) {
	guest := needs.Built(t, "../bin/guests/bookworm", "bin/guests/bookworm")
	runAlone(t)
	f := freshServers(t, lab.Options{Name: "stock", Machines: 1})
	acme := f.serveACME("10.77.0.11")
	f.prepareTutorial(t)
	f.replaceByGuests(map[string]string{"m1": guest})

	steps := newReader(t, f.lab).steps("first-cluster")
	moreServers := slices.IndexFunc(steps, func(s shown) bool { return strings.Contains(s.command, "root@m2") })
	f.typeSteps(steps[:moreServers], "10.77.0.", "--acme letsencrypt", acme)
	if t.Failed() {
		return
	}
	f.answers("clusterctl compose exec -T web cat /proc/1/attr/current", 0, "nsrun-default (enforce)")
	f.aptRestartsNoUnit("m1")
}

// aptRestartsNoUnit installs a package and replaces the C library, which needrestart must notice.
func (f *fresh) aptRestartsNoUnit(server string) {
	// systemd expands a pattern in no fixed order, so each unit gets one line of a sorted list.
	const ours = "systemctl show -p Id,InvocationID,SubState 'site*.service' clusterd.service " +
		"clusterd-ingress.service clusterd-overlay.service | grep . | paste - - - | sort"
	const theirs = "systemctl show -p InvocationID ssh.service"
	oursBefore := f.onGuest(server, ours)
	if !strings.Contains(oursBefore, "site-web") {
		f.Fatalf("the site's unit is not among these:\n%s", oursBefore)
	}
	theirsBefore := f.onGuest(server, theirs)
	said := f.onGuest(server, "DEBIAN_FRONTEND=noninteractive apt-get install -y --reinstall tcpdump libc6")
	f.Log(said)
	if after := f.onGuest(server, ours); after != oursBefore {
		f.Errorf("after apt-get install:\n%s\nbefore:\n%s", after, oursBefore)
	}
	if f.onGuest(server, theirs) == theirsBefore {
		f.Error("needrestart has not restarted sshd either, so this test proves nothing")
	}
	f.answers("curl -sS https://www.example.org", 0, "Hello")
}
