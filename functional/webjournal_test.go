package functional

import (
	"net/url"
	"strings"
	"time"

	"github.com/chromedp/chromedp"
)

// seesOnly waits until the journal has one text, and lacks another.
func (t *tab) seesOnly(text, not string) {
	t.Helper()
	t.eventually("the journal has "+text+", and not "+not, failover, func() (string, bool) {
		seen := t.text("#journal")
		return seen, strings.Contains(seen, text) && !strings.Contains(seen, not)
	})
}

func (t *tab) pausesJournal() {
	t.open("/units/talker.service")
	t.sees("#journal", "plain line")
	t.click("Pause")
	shown, paused := t.text("#journal"), time.Now().UTC().Format(time.RFC3339Nano)
	t.pipe("m1", []byte("during the pause\n"), "cat >/var/lib/words")
	t.ctl("restart", "talker")
	t.sees("#pause", "new lines")
	if now := t.text("#journal"); now != shown {
		t.Errorf("the paused journal has changed from %s to %s", shown, now)
	}
	t.click("Resume: new lines")
	t.sees("#journal", "plain line", "during the pause")

	t.do(chromedp.SendKeys("input[name=to]", paused))
	t.seesOnly("plain line", "during the pause")
	t.open("/units/talker.service?from=" + url.QueryEscape(paused))
	t.seesOnly("during the pause", "plain line")
	t.open("/units/talker.service?from=soon")
	t.seesOnly("is not a time", "plain line")

	t.inZone("Asia/Kathmandu")
	t.open("/units/talker.service?q=during")
	t.seesOnly("during the pause", "plain line")
	stamp, _, _ := strings.Cut(t.text("#journal"), " m1")
	t.open("/units/talker.service?from=" + url.QueryEscape(stamp))
	t.seesOnly("during the pause", "plain line")
	inAnHour := evaluate[string](t, "new Date(Date.now() + 3600e3).toTimeString().slice(0, 5)")
	inAWhile := evaluate[string](t, "new Date(Date.now() + 600e3).toTimeString().slice(0, 5)")
	t.open("/units/talker.service?q=plain&from=" + inAnHour + "&to=" + inAWhile) // from yesterday
	t.seesOnly("plain line", "during the pause")
	t.click("Day")
	t.sees("#usage [aria-current]", "Day")
	if got := evaluate[string](t, "document.querySelector('input[name=q]').value"); got != "plain" {
		t.Errorf("after another period for the charts, the search is %q", got)
	}
}

func (t *tab) joinsJournals() {
	singer := func(name, machine string) string {
		return "-- duet/" + name + ".service --\n[Service]\nExecStart=/bin/sh -c 'echo sings; exec sleep infinity'\n" +
			"[X-Cluster]\nUpdateSettle=1\nMachineID=" + machine + "\n"
	}
	t.in(t.unpack(singer("alto", "m1")), "apply", "--yes", "duet")
	t.open("/apps/duet")
	t.click("Journal")
	t.seesOnly("m1 sings", "plain line")
	t.in(t.unpack(singer("alto", "m1")+singer("bass", "m2")), "apply", "--yes", "duet")
	t.sees("#journal", "m1 alto sings", "m2 bass sings") // without a reload
	t.ctl("unload", "alto", "bass")                      // they would hold up a drain
}

func (t *tab) showsEvents() {
	t.open("/")
	t.click("Events")
	t.sees("#journal", "till placed on", "talker placed on m1")
	t.open("/units/talker.service")
	t.click("Its events")
	t.seesOnly("talker placed on m1", "till placed on")
	for _, search := range []string{"talk", "TALKER.service", "ker+Placed"} {
		t.open("/events?q=" + search)
		t.seesOnly("talker placed on m1", "till placed on")
	}
	t.open("/machines/m1")
	t.click("Its events")
	t.sees("h1", "Events of m1")
	t.do(chromedp.SendKeys("input[name=q]", "placed"))
	t.seesOnly("talker placed on m1", "started on")
	t.seesOnly("talker placed on m1", "placed on m2")
}
