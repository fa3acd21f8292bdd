package functional

import (
	"net"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// exitCodeIn returns the exit code that the last view of an action shows.
func (c *cluster) exitCodeIn(events string) int {
	c.Helper()
	found := regexp.MustCompile(`data-exit=\\"(\d+).*\n\nevent: done\n`).FindStringSubmatch(events)
	if found == nil {
		c.Fatalf("the action has no result: %s", events)
	}
	code, _ := strconv.Atoi(found[1]) // it is a number
	return code
}

// inZone puts the browser into a time zone, for the pages that it opens from now on.
func (t *tab) inZone(name string) {
	t.Helper()
	zone := emulation.SetTimezoneOverrideParams{TimezoneID: name}
	if _, err := chromedp.Call(t.ctx, emulation.SetTimezoneOverride, zone); err != nil {
		t.Fatal(err)
	}
}

func (t *tab) showsBlockedActions() {
	t.open("/machines/m1")
	t.click("Drain…")
	t.click("Drain")
	t.ends("Blocked", "talker.service can't leave", "exit code 6")
	t.sees(".head", "drain blocked")
	t.sees("#blockers", "talker")
	t.picture("blocked-machine")
	t.open("/")
	t.sees(".machine.warn h3", "m1", "drain blocked")
	t.ctl("machine", "restore", "m1")

	t.ctl("unload", "choosy")
	t.open("/units/choosy.service")
	t.click("Start…")
	t.click("Start")
	t.ends("Blocked", "not placed", "lacks a=<i>b")
}

func (t *tab) waitsForAction() {
	const neverReady = "[Service]\nType=notify\nTimeoutStartSec=infinity\nExecStart=/bin/sleep infinity\n"
	t.ctl("submit", t.file("slow.service", neverReady))
	defer t.ctl("destroy", "slow")
	link, stop := t.servePage()
	own := t.newTab().logIn(link)
	own.open("/do/start/slow.service")
	own.click("Start")
	own.sees("#result", "Working", "slow.service (")
	own.picture("working")
	own.click("Back to slow")
	own.sees(".head", "starting")
	own.click("Restart…")
	own.click("Restart")
	own.sees("#result", "Working")
	stop()
	own.sees("#result", "Result not known")
	own.picture("not-known")
}

// keepsRelease follows a release that the cluster has rolled back, in the application till.
func (t *tab) keepsRelease() {
	dir := t.unpack(strings.Replace(pageFiles, "httpd -f", "false", 1))
	t.in(t.unpack(strings.Replace(pageFiles, "VERSION=1", "VERSION=kept", 1)), "apply", "--yes", "till")
	t.open("/apps/till")
	t.sees("main", "Releases")
	good := strings.ToLower(t.text("main > section:last-child tbody tr:first-child a"))
	if r := t.tryIn(dir, "apply", "--yes", "till"); r.code != 9 {
		t.Fatal(r)
	}
	t.open("/")
	t.sees("tbody", "rolled back "+good+" runs")
	t.picture("rolled-back")
	t.open("/do/rollback-set/till")
	t.sees(".plan", "rolled back already", "There is nothing to do")

	t.inZone("Pacific/Chatham")
	t.open("/apps/till/releases/2")
	t.sees("h1", "Release 2")
	submitted := evaluate[string](t, "new Date(document.querySelector('time').dateTime).toLocaleString('sv')")
	t.click("Roll back to this…")
	t.sees(".plan", "back to release 2 of "+submitted)

	t.open("/")
	t.sees(".problems", "was rolled back")
	t.click("application till")
	t.sees(".head", good+" runs")
	t.click("Keep " + good + "…")
	t.click("Roll back")
	t.ends("Done", "is no longer a problem")
	t.sees(".head", good+" runs")
	if left := t.text(".problems, .head .actions"); left != "" {
		t.Errorf("the application still has: %s", left)
	}
	if got := t.ctl("exec", "till", "env"); !strings.Contains(got, "VERSION=kept") {
		t.Errorf("the unit has %s", got)
	}
}

func (t *tab) logsOut() {
	link, _ := t.servePage()
	own := t.newTab().logIn(link)
	port := own.origin[strings.LastIndex(own.origin, ":")+1:]
	t.refused(1, []string{"earlier clusterctl web"}, "web", "--no-open", "--port", port)
	own.click("Log out")
	own.sees("#login", "You have logged out")
	t.eventually("the server has ended", soon, func() (string, bool) {
		conn, err := net.DialTimeout("tcp", "127.0.0.1:"+port, time.Second)
		if err == nil {
			conn.Close()
		}
		return "it accepts connections", err != nil
	})
	link, _ = t.servePage("--port", port)
	own.logIn(link)
}
