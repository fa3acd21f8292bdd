package web

import (
	"net"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/webclient"
)

// exitCodeIn returns the exit code that the last view of an action shows.
func exitCodeIn(c *cluster.Cluster, events string) int {
	c.Helper()
	found := regexp.MustCompile(`data-exit=\\"(\d+).*\n\nevent: done\n`).FindStringSubmatch(events)
	if found == nil {
		c.Fatalf("the action has no result: %s", events)
	}
	code, _ := strconv.Atoi(found[1]) // it is a number
	return code
}

// inZone puts the browser into a time zone, for the pages that it opens from now on.
func inZone(t *webclient.Tab, name string) {
	t.Helper()
	zone := emulation.SetTimezoneOverrideParams{TimezoneID: name}
	if _, err := chromedp.Call(t.Ctx, emulation.SetTimezoneOverride, zone); err != nil {
		t.Fatal(err)
	}
}

func showsBlockedActions(t *webclient.Tab) {
	t.Open("/machines/m1")
	click(t, "Drain…")
	click(t, "Drain")
	ends(t, "Blocked", "talker.service can't leave", "exit code 6")
	t.Sees(".head", "drain blocked")
	t.Sees("#blockers", "talker")
	picture(t, "blocked-machine")
	t.Open("/")
	t.Sees(".machine.warn h3", "m1", "drain blocked")
	t.Ctl("machine", "restore", "m1")

	t.Ctl("unload", "choosy")
	t.Open("/units/choosy.service")
	click(t, "Start…")
	click(t, "Start")
	ends(t, "Blocked", "not placed", "lacks a=<i>b")
}

func waitsForAction(t *webclient.Tab) {
	const neverReady = "[Service]\nType=notify\nTimeoutStartSec=infinity\nExecStart=/bin/sleep infinity\n"
	t.Ctl("submit", t.File("slow.service", neverReady))
	defer t.Ctl("destroy", "slow")
	link, stop := webclient.ServePage(t.Cluster)
	own := t.NewTab().LogIn(link)
	own.Open("/do/start/slow.service")
	click(own, "Start")
	own.Sees("#result", "Working", "slow.service (")
	picture(own, "working")
	click(own, "Back to slow")
	own.Sees(".head", "starting")
	click(own, "Restart…")
	click(own, "Restart")
	own.Sees("#result", "Working")
	stop()
	own.Sees("#result", "Result not known")
	picture(own, "not-known")
}

// keepsRelease follows a release that the cluster has rolled back, in the application till.
func keepsRelease(t *webclient.Tab) {
	dir := console.Unpack(t.Cluster, strings.Replace(pageFiles, "httpd -f", "false", 1))
	t.In(console.Unpack(t.Cluster, strings.Replace(pageFiles, "VERSION=1", "VERSION=kept", 1)), "apply", "--yes", "till")
	t.Open("/apps/till")
	t.Sees("main", "Releases")
	good := strings.ToLower(t.Text("main > section:last-child tbody tr:first-child a"))
	if r := t.TryIn(dir, "apply", "--yes", "till"); r.Code != 9 {
		t.Fatal(r)
	}
	t.Open("/")
	t.Sees("tbody", "rolled back "+good+" runs")
	picture(t, "rolled-back")
	t.Open("/do/rollback-set/till")
	t.Sees(".plan", "rolled back already", "There is nothing to do")

	inZone(t, "Pacific/Chatham")
	t.Open("/apps/till/releases/2")
	t.Sees("h1", "Release 2")
	submitted := webclient.Evaluate[string](t, "new Date(document.querySelector('time').dateTime).toLocaleString('sv')")
	click(t, "Roll back to this…")
	t.Sees(".plan", "back to release 2 of "+submitted)

	t.Open("/")
	t.Sees(".problems", "was rolled back")
	click(t, "application till")
	t.Sees(".head", good+" runs")
	click(t, "Keep "+good+"…")
	click(t, "Roll back")
	ends(t, "Done", "is no longer a problem")
	t.Sees(".head", good+" runs")
	if left := t.Text(".problems, .head .actions"); left != "" {
		t.Errorf("the application still has: %s", left)
	}
	if got := t.Ctl("exec", "till", "env"); !strings.Contains(got, "VERSION=kept") {
		t.Errorf("the unit has %s", got)
	}
}

func logsOut(t *webclient.Tab) {
	link, _ := webclient.ServePage(t.Cluster)
	own := t.NewTab().LogIn(link)
	port := own.Origin[strings.LastIndex(own.Origin, ":")+1:]
	t.Refused(1, []string{"earlier clusterctl web"}, "web", "--no-open", "--port", port)
	click(own, "Log out")
	own.Sees("#login", "You have logged out")
	t.Eventually("the server has ended", cluster.Soon, func() (string, bool) {
		conn, err := net.DialTimeout("tcp", "127.0.0.1:"+port, time.Second)
		if err == nil {
			conn.Close()
		}
		return "it accepts connections", err != nil
	})
	link, _ = webclient.ServePage(t.Cluster, "--port", port)
	own.LogIn(link)
}
