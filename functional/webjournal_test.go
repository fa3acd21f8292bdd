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
}
