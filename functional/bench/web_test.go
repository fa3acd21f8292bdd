package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/webclient"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// BenchmarkWeb measures the web page in Chromium, with 1,000 running units on three machines.
func BenchmarkWeb(b *testing.B) {
	c := benchCluster(b)
	c.Ctl("submit", c.File("hello@.service", cluster.Sleeper("")))
	start := []string{"start", c.File("talker.service", "[Service]\nLogRateLimitIntervalSec=0\nExecStart=/bin/sh -c 'echo ready; until [ -e /run/talk ]; do sleep 0.1; done; "+
		"seq -f \"line %%g of a busy unit\" 100000; exec sleep infinity'\n[X-Cluster]\nMachineID=m1\n")}
	for i := range 999 {
		start = append(start, fmt.Sprintf("hello@%d.service", i+1))
	}
	c.Ctl(start...)
	link, _ := webclient.ServePage(c)
	t := webclient.Browser(c).LogIn(link)
	var views, lists, changes []time.Duration
	bytes := 0
	for range 9 {
		lists = append(lists, timed(c, "list-units"))
		t.Open("/")
		shown := whenShown(t, "1000 running")
		views = append(views, shown.Sub(time.UnixMilli(webclient.Evaluate[int64](t, "Math.round(performance.timeOrigin)"))))
		bytes = webclient.Evaluate[int](t, "performance.getEntries().reduce((n, e) => n + (e.transferSize ?? 0), 0) + JSON.stringify(document.querySelector('main').innerHTML).length")
		awaitText(t, "999 running")
		begun := time.Now()
		c.Ctl("stop", "--no-block", "hello@1")
		changes = append(changes, shownAt(t).Sub(begun))
		c.Ctl("start", "hello@1")
	}
	t.Open("/units/talker.service")
	t.Sees("#journal", "ready")
	webclient.Evaluate[bool](t, "(last => (window.pause = 0, !!setInterval(() => (pause = Math.max(pause, Date.now() - last), last = Date.now()), 5)))(Date.now())")
	begun := time.Now()
	c.Must("m1", "touch", "/run/talk")
	followed := whenShown(t, "line 100000 ").Sub(begun)
	table := newTable("with 1,000 units\tmeasured\tgoal")
	table.row("first view\t%s; %.1f times list-units\t300 ms", ms(middle(views)), middle(ratios(views, lists)))
	table.row("its size\t%d kB\t150 kB", bytes/1000)
	table.row("from clusterctl stop to the screen\t%s\t500 ms", ms(middle(changes)))
	table.row("100,000 lines of a journal\t%.1f s; the longest pause of the page was %d ms\t", followed.Seconds(), webclient.Evaluate[int](t, "pause"))
	table.print(b)
	goal.AtMost(b, "the first view, kB", float64(bytes)/1000, 150)
	report(b, middle(views), "ms/view")
}

// awaitText has the page note when it first has a text, so that no polling is in the measured time.
func awaitText(t *webclient.Tab, text string) {
	webclient.Evaluate[bool](t, fmt.Sprintf(`!!(window.shown = new Promise(resolve => {
		const look = () => document.body.textContent.includes(%q) && (watcher.disconnect(), resolve(Date.now()));
		const watcher = new MutationObserver(look);
		watcher.observe(document.body, {subtree: true, childList: true, characterData: true});
		look();
		setTimeout(resolve, 120000, 0);
	}))`, text))
}

func shownAt(t *webclient.Tab) time.Time {
	at := webclient.Evaluate[int64](t, "shown")
	if at == 0 {
		t.Fatalf("the text has not appeared: %s", t.Text("body"))
	}
	return time.UnixMilli(at)
}

func whenShown(t *webclient.Tab, text string) time.Time {
	awaitText(t, text)
	return shownAt(t)
}
