package monitoring

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestEventsOutlastTheJournal: the events from before and after an upgrade stay when the journal is
// emptied and the power is cut, and the user is told when the size cuts them short.
func TestEventsOutlastTheJournal(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "eventskeep", Machines: 1,
		Bin: packaging.BuiltRelease(t, packaging.LastRelease)}))
	const sleeper = "[Service]\nExecStart=/bin/sleep infinity\n"
	events := func(args ...string) string {
		t.Helper()
		return c.Must("m1", append([]string{"clusterctl", "events", "--lines=-1"}, args...)...)
	}
	stillShows := func(when, want string, args ...string) {
		t.Helper()
		if got := events(args...); !strings.HasPrefix(got, want) {
			t.Fatalf("%s, events %v shows:\n%s\nwant first:\n%s", when, args, got, want)
		}
	}
	awaitStart := func(name string) {
		c.Eventually("the start of "+name+" is an event", cluster.Soon, func() (string, bool) {
			text := events(name)
			return text, strings.Contains(text, "started on m1")
		})
	}
	c.With(packaging.LastRelease, "m1").Ctl("start", c.File("old.service", sleeper))
	awaitStart("old")
	released := events("--output=json")
	packaging.Upgrade(c, "m1")
	stillShows("after the upgrade", released, "--output=json")

	c.Must("m1", "systemd-run", "--unit=follower", "sh", "-c", "clusterctl events --follow --lines=1 >/root/followed")
	c.Eventually("the follower has begun", cluster.Soon, func() (string, bool) {
		text, code := c.On("m1", "cat", "/root/followed")
		return text, code == 0 && text != ""
	})
	c.Ctl("start", c.File("new.service", sleeper))
	awaitStart("new")
	c.Eventually("the follower has the start once", cluster.Soon, func() (string, bool) {
		text := c.Must("m1", "cat", "/root/followed")
		return text, strings.Count(text, "new started on m1") == 1
	})
	all := events("--output=json")
	ofNew := events("new")
	c.Must("m1", "sh", "-ec", "journalctl --rotate; sleep 2; journalctl --vacuum-time=1s")
	if left := c.Must("m1", "journalctl", "--quiet", "CLUSTERD_EVENT=change"); left != "" {
		t.Fatalf("the journal still has %s", left)
	}
	stillShows("without the journal", all, "--output=json")
	c.CutPower("m1")
	c.PowerOn("m1")
	c.AwaitRejoined()
	stillShows("after a power cut", all, "--output=json")
	stillShows("after a power cut", ofNew, "new")

	c.Must("m1", "sh", "-ec", `mkdir -p /etc/clusterd/clusterd.conf.d
		printf '[Clusterd]\nEventsMiB=3\nLogLevel=warn\n' >/etc/clusterd/clusterd.conf.d/events.conf
		systemctl restart clusterd`)
	c.AwaitAlive()
	c.Active("new.service")
	c.Must("m1", "sh", "-ec", `for i in $(seq 40); do ! clusterctl exec new $(printf '%030000d' $i) 2>/dev/null; done`)
	c.Eventually("the user is told of deleted entries", time.Minute, func() (string, bool) {
		r := c.Try("events", "--lines=-1", "old")
		isTold := strings.Contains(r.Stderr, "audit log up to") && strings.Contains(r.Stderr, "EventsMiB=3")
		return r.String(), isTold && strings.Contains(r.Stdout, "started on m1")
	})
}
