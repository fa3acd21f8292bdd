package web

import (
	"net/url"
	"strings"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/webclient"
)

// seesOnly waits until the journal has one text, and lacks another.
func seesOnly(t *webclient.Tab, text, not string) {
	t.Helper()
	t.Eventually("the journal has "+text+", and not "+not, cluster.Failover, func() (string, bool) {
		seen := t.Text("#journal")
		return seen, strings.Contains(seen, text) && !strings.Contains(seen, not)
	})
}

func pausesJournal(t *webclient.Tab) {
	t.Open("/units/talker.service")
	t.Sees("#journal", "plain line")
	click(t, "Pause")
	shown := t.Text("#journal")
	paused := time.Now().UTC().Format(time.RFC3339Nano)
	t.Pipe("m1", []byte("during the pause\n"), "cat >/var/lib/words")
	t.Ctl("restart", "talker")
	t.Sees("#pause", "new lines")
	if now := t.Text("#journal"); now != shown {
		t.Errorf("the paused journal has changed from %s to %s", shown, now)
	}
	click(t, "Resume: new lines")
	t.Sees("#journal", "plain line", "during the pause")

	t.Do(chromedp.SendKeys("input[name=to]", paused))
	seesOnly(t, "plain line", "during the pause")
	t.Open("/units/talker.service?from=" + url.QueryEscape(paused))
	seesOnly(t, "during the pause", "plain line")
	t.Open("/units/talker.service?from=soon")
	seesOnly(t, "is not a time", "plain line")

	inZone(t, "Asia/Kathmandu")
	t.Open("/units/talker.service?q=during")
	seesOnly(t, "during the pause", "plain line")
	stamp, _, _ := strings.Cut(t.Text("#journal"), " m1")
	t.Open("/units/talker.service?from=" + url.QueryEscape(stamp))
	seesOnly(t, "during the pause", "plain line")
	inAnHour := webclient.Evaluate[string](t, "new Date(Date.now() + 3600e3).toTimeString().slice(0, 5)")
	inAWhile := webclient.Evaluate[string](t, "new Date(Date.now() + 600e3).toTimeString().slice(0, 5)")
	t.Open("/units/talker.service?q=plain&from=" + inAnHour + "&to=" + inAWhile) // from yesterday
	seesOnly(t, "plain line", "during the pause")
	click(t, "Day")
	t.Sees("#usage [aria-current]", "Day")
	if got := webclient.Evaluate[string](t, "document.querySelector('input[name=q]').value"); got != "plain" {
		t.Errorf("after another period for the charts, the search is %q", got)
	}
}

func joinsJournals(t *webclient.Tab) {
	singer := func(name, machine string) string {
		return "-- duet/" + name + ".service --\n[Service]\nExecStart=/bin/sh -c 'echo sings; exec sleep infinity'\n" +
			"[X-Cluster]\nUpdateSettle=1\nMachineID=" + machine + "\n"
	}
	t.In(console.Unpack(t.Cluster, singer("alto", "m1")), "apply", "--yes", "duet")
	t.Open("/apps/duet")
	click(t, "Journal")
	seesOnly(t, "m1 sings", "plain line")
	t.In(console.Unpack(t.Cluster, singer("alto", "m1")+singer("bass", "m2")), "apply", "--yes", "duet")
	t.Sees("#journal", "m1 alto sings", "m2 bass sings") // without a reload
	t.Ctl("unload", "alto", "bass")                      // they would hold up a drain
}

func showsEvents(t *webclient.Tab) {
	t.Open("/")
	click(t, "Events")
	t.Sees("#journal", "till placed on", "talker placed on m1")
	t.Open("/units/talker.service")
	click(t, "Its events")
	seesOnly(t, "talker placed on m1", "till placed on")
	for _, search := range []string{"talk", "TALKER.service", "ker+Placed"} {
		t.Open("/events?q=" + search)
		seesOnly(t, "talker placed on m1", "till placed on")
	}
	t.Open("/machines/m1")
	click(t, "Its events")
	t.Sees("h1", "Events of m1")
	t.Do(chromedp.SendKeys("input[name=q]", "placed"))
	seesOnly(t, "talker placed on m1", "started on")
	seesOnly(t, "talker placed on m1", "placed on m2")
}
