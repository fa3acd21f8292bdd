package functional

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestEventsOutlastTheJournal: the events from before and after an upgrade stay when the journal is
// emptied and the power is cut, and the user is told when the size cuts them short.
func TestEventsOutlastTheJournal(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "eventskeep", Machines: 1, Bin: builtRelease(t, lastRelease)}))
	const sleeper = "[Service]\nExecStart=/bin/sleep infinity\n"
	events := func(args ...string) string {
		t.Helper()
		return c.must("m1", append([]string{"clusterctl", "events", "--lines=-1"}, args...)...)
	}
	stillShows := func(when, want string, args ...string) {
		t.Helper()
		if got := events(args...); !strings.HasPrefix(got, want) {
			t.Fatalf("%s, events %v shows:\n%s\nwant first:\n%s", when, args, got, want)
		}
	}
	awaitStart := func(name string) {
		c.eventually("the start of "+name+" is an event", soon, func() (string, bool) {
			text := events(name)
			return text, strings.Contains(text, "started on m1")
		})
	}
	c.with(lastRelease, "m1").ctl("start", c.file("old.service", sleeper))
	awaitStart("old")
	released := events("--output=json")
	c.upgrade("m1")
	stillShows("after the upgrade", released, "--output=json")

	c.must("m1", "systemd-run", "--unit=follower", "sh", "-c", "clusterctl events --follow --lines=1 >/root/followed")
	c.eventually("the follower has begun", soon, func() (string, bool) {
		text, code := c.on("m1", "cat", "/root/followed")
		return text, code == 0 && text != ""
	})
	c.ctl("start", c.file("new.service", sleeper))
	awaitStart("new")
	c.eventually("the follower has the start once", soon, func() (string, bool) {
		text := c.must("m1", "cat", "/root/followed")
		return text, strings.Count(text, "new started on m1") == 1
	})
	all := events("--output=json")
	ofNew := events("new")
	c.must("m1", "sh", "-ec", "journalctl --rotate; sleep 2; journalctl --vacuum-time=1s")
	if left := c.must("m1", "journalctl", "--quiet", "CLUSTERD_EVENT=change"); left != "" {
		t.Fatalf("the journal still has %s", left)
	}
	stillShows("without the journal", all, "--output=json")
	c.cutPower("m1")
	c.powerOn("m1")
	c.awaitRejoined()
	stillShows("after a power cut", all, "--output=json")
	stillShows("after a power cut", ofNew, "new")

	c.must("m1", "sh", "-ec", `mkdir -p /etc/clusterd/clusterd.conf.d
		printf '[Clusterd]\nEventsMiB=3\nLogLevel=warn\n' >/etc/clusterd/clusterd.conf.d/events.conf
		systemctl restart clusterd`)
	c.awaitAlive()
	c.active("new.service")
	c.must("m1", "sh", "-ec", `for i in $(seq 40); do ! clusterctl exec new $(printf '%030000d' $i) 2>/dev/null; done`)
	c.eventually("the user is told of deleted entries", time.Minute, func() (string, bool) {
		r := c.try("events", "--lines=-1", "old")
		isTold := strings.Contains(r.stderr, "audit log up to") && strings.Contains(r.stderr, "EventsMiB=3")
		return r.String(), isTold && strings.Contains(r.stdout, "started on m1")
	})
}
