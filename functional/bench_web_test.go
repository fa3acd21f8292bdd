package functional

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// BenchmarkWeb measures the web page in Chromium, with 1,000 running units on three machines.
func BenchmarkWeb(b *testing.B) {
	c := benchCluster(b)
	c.ctl("submit", c.file("hello@.service", sleeper("")))
	start := []string{"start", c.file("talker.service", "[Service]\nLogRateLimitIntervalSec=0\nExecStart=/bin/sh -c 'echo ready; until [ -e /run/talk ]; do sleep 0.1; done; "+
		"seq -f \"line %%g of a busy unit\" 100000; exec sleep infinity'\n[X-Cluster]\nMachineID=m1\n")}
	for i := range 999 {
		start = append(start, fmt.Sprintf("hello@%d.service", i+1))
	}
	c.ctl(start...)
	link, _ := c.servePage()
	t := c.browser().logIn(link)
	var views, lists, changes []time.Duration
	bytes := 0
	for range 9 {
		lists = append(lists, c.timed("list-units"))
		t.open("/")
		shown := t.whenShown("1000 running")
		views = append(views, shown.Sub(time.UnixMilli(evaluate[int64](t, "Math.round(performance.timeOrigin)"))))
		bytes = evaluate[int](t, "performance.getEntries().reduce((n, e) => n + (e.transferSize ?? 0), 0) + JSON.stringify(document.querySelector('main').innerHTML).length")
		t.awaitText("999 running")
		begun := time.Now()
		c.ctl("stop", "--no-block", "hello@1")
		changes = append(changes, t.shownAt().Sub(begun))
		c.ctl("start", "hello@1")
	}
	t.open("/units/talker.service")
	t.sees("#journal", "ready")
	evaluate[bool](t, "(last => (window.pause = 0, !!setInterval(() => (pause = Math.max(pause, Date.now() - last), last = Date.now()), 5)))(Date.now())")
	begun := time.Now()
	c.must("m1", "touch", "/run/talk")
	followed := t.whenShown("line 100000 ").Sub(begun)
	table := newTable("with 1,000 units\tmeasured\tgoal")
	table.row("first view\t%s; %.1f times list-units\t300 ms", ms(middle(views)), middle(ratios(views, lists)))
	table.row("its size\t%d kB\t150 kB", bytes/1000)
	table.row("from clusterctl stop to the screen\t%s\t500 ms", ms(middle(changes)))
	table.row("100,000 lines of a journal\t%.1f s; the longest pause of the page was %d ms\t", followed.Seconds(), evaluate[int](t, "pause"))
	table.print(b)
	goal.AtMost(b, "the first view, kB", float64(bytes)/1000, 150)
	report(b, middle(views), "ms/view")
}

// awaitText has the page note when it first has a text, so that no polling is in the measured time.
func (t *tab) awaitText(text string) {
	evaluate[bool](t, fmt.Sprintf(`!!(window.shown = new Promise(resolve => {
		const look = () => document.body.textContent.includes(%q) && (watcher.disconnect(), resolve(Date.now()));
		const watcher = new MutationObserver(look);
		watcher.observe(document.body, {subtree: true, childList: true, characterData: true});
		look();
		setTimeout(resolve, 120000, 0);
	}))`, text))
}

func (t *tab) shownAt() time.Time {
	at := evaluate[int64](t, "shown")
	if at == 0 {
		t.Fatalf("the text has not appeared: %s", t.text("body"))
	}
	return time.UnixMilli(at)
}

func (t *tab) whenShown(text string) time.Time {
	t.awaitText(text)
	return t.shownAt()
}
