package functional

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/clusterd/clusterd/functional/lab"
)

// markup would add an element to a page that took it for HTML.
const markup = `<i id="injected">'"&amp;</i>`

const pageFiles = `
-- till/till.container --
[Unit]
Description=` + markup + `
[Container]
Image=busybox
UserNS=auto
DropCapability=NET_RAW
StopSignal=KILL
Environment=VERSION=1
Exec=httpd -f
[X-Cluster]
UpdateSettle=1
-- talker.service --
[Service]
ExecStart=/bin/sh -c 'cat /var/lib/words; exec sleep infinity'
[X-Cluster]
MachineID=m1
-- job.service --
[Service]
Type=oneshot
ExecStart=/bin/echo has run
-- choosy.service --
[Service]
ExecStart=/bin/true
[X-Cluster]
MachineMetadata="a=<i>b"
`

// TestWeb acts through the page, as an admin, a viewer and a deployer.
func TestWeb(test *testing.T) {
	takeTurn(test)
	c := ownCluster(test, lab.Options{Name: "web", Machines: 2})
	dir := c.unpack(pageFiles)
	c.pipe("m1", []byte("plain line\n\x1b[31m"+markup+"\x1b[0m\n"), "cat >/var/lib/words")
	c.in(dir, "apply", "--yes", "till")
	c.shell(dir, "sed -i s/VERSION=1/VERSION=2/ till/till.container")
	c.in(dir, "apply", "--yes", "-m", markup, "till")
	c.in(dir, "start", "--no-block", "talker.service", "choosy.service", "job.service")
	c.ctl("machine", "set", "m2", "note=<i>")
	link, stop := c.servePage()
	admin := c.browser().logIn(link)
	for _, step := range []struct {
		name string
		do   func(*tab)
	}{
		{"the browser gets a file", (*tab).logsInByFile},
		{"the link works once", func(t *tab) {
			other := t.browser()
			other.do(chromedp.Navigate(link))
			other.sees("#login", "used already", "Log in")
		}},
		{"a login outlasts a machine that is starting", (*tab).retriesLogin},
		{"users' text stays text", (*tab).showsText},
		{"the journal", (*tab).followsJournal},
		{"a pause and a period", (*tab).pausesJournal},
		{"an application's journal", (*tab).joinsJournals},
		{"events", (*tab).showsEvents},
		{"the search for units", (*tab).searchesUnits},
		{"CPU and memory", (*tab).comparesUse},
		{"actions", (*tab).acts},
		{"actions that are blocked", (*tab).showsBlockedActions},
		{"an action that takes long", (*tab).waitsForAction},
		{"after an automatic rollback", (*tab).keepsRelease},
		{"further clicks do nothing", (*tab).actsOnce},
		{"seven tabs", func(t *tab) {
			for range 7 {
				more := t.newTab()
				more.open("/units/talker.service")
				more.sees("#journal", "plain line")
			}
		}},
		{"a viewer", (*tab).limitsViewer},
		{"a deployer", (*tab).limitsDeployer},
		{"over ssh", (*tab).worksOverSSH},
		{"logging out frees the port", (*tab).logsOut},
		{"a lost connection", func(t *tab) {
			t.open("/do/stop/talker.service")
			t.sees(".plan", "would be stopped")
			t.must("m1", "systemctl", "stop", "clusterd")
			t.sees("#lost", "No connection")
			t.click("Stop")
			t.sees("#toast", "Nothing was done")
			t.must("m1", "systemctl", "start", "clusterd")
			t.eventually("the notice goes", failover, func() (string, bool) { return t.text("#lost"), t.text("#lost") == "" })
			stop()
			t.sees("#lost", "does not answer")
			t.click("Units")
			t.sees("main", "appears when the connection is back")
		}},
	} {
		test.Run(step.name, func(t *testing.T) { step.do(&tab{newCluster(t, c.lab), admin.ctx, admin.origin}) })
	}
}

func (t *tab) logsInByFile() {
	dir := t.TempDir()
	t.env = append(t.env, "BROWSER=true", "HOME="+dir, "XDG_RUNTIME_DIR="+dir)
	t.servePage("--no-open=false")
	var page string
	t.eventually("the file is written", soon, func() (string, bool) {
		pages, _ := filepath.Glob(dir + "/*.html") // the pattern is valid
		page = strings.Join(pages, " ")
		text, err := os.ReadFile(page)
		return fmt.Sprint(err), len(text) > 0
	})
	other := t.newTab()
	other.do(chromedp.Navigate("file://" + page))
	t.eventually("it has logged in", soon, func() (string, bool) { // evaluation fails while the page changes
		text, err := chromedp.Run(other.ctx, chromedp.Evaluate[string]("document.body.innerText"))
		return fmt.Sprint(text, err), strings.Contains(text, "Log out")
	})
}

func (t *tab) retriesLogin() {
	link, _ := t.servePage()
	origin, code, _ := strings.Cut(link, "/#")
	other := t.newTab()
	other.do(chromedp.Navigate(origin))
	other.sees("#login", "Log in")
	evaluate[bool](other, fmt.Sprintf(`(real => {
		fetch = async () => (fetch = real, new Response('{}', {status: 503}));
		location.hash = %q;
		return true;
	})(fetch)`, code))
	other.sees("#session", "Log out")
}

func (t *tab) showsText() {
	for path, text := range map[string]string{"/": markup, "/units": markup, "/units/till.service": markup, "/apps/till": markup, "/apps/till/releases/2": markup, "/events": markup,
		"/units/talker.service": "m1 " + markup, "/units/choosy.service": "lacks a=<i>b", "/machines/m2": "note=<i>", "/apps/%3Ci%3E": "<i>", "/units?q=%22%3E%3Ci%3E": "No units"} {
		t.open(path)
		if t.sees("main", text); evaluate[bool](t, "!!document.querySelector('main i')") {
			t.Errorf("%s has an element from a user's text", path)
		}
	}
}

func (t *tab) followsJournal() {
	t.open("/units/talker.service")
	t.sees("#journal", "plain line")
	t.pipe("m1", []byte("a later line (1+1)\n"), "cat >/var/lib/words")
	t.ctl("restart", "talker")
	if t.sees("#journal", "a later line"); strings.Count(t.text("#journal"), "plain line") != 1 {
		t.Errorf("a line is shown twice: %s", t.text("#journal"))
	}
	t.do(chromedp.KeyEvent("/"))
	evaluate[bool](t, "!document.activeElement.select()") // unlike a keyboard, chromedp types a key that the page has taken
	t.do(chromedp.KeyEvent("LINE (1+"))
	t.eventually("the search leaves one line", soon, func() (string, bool) {
		seen := t.text("#journal")
		return seen, strings.Contains(seen, "a later line") && !strings.Contains(seen, "plain line")
	})
	if got := evaluate[string](t, "document.activeElement.value + location.search"); got != "LINE (1+?q=LINE+%281%2B" {
		t.Errorf("the field and the address have %q", got)
	}
}

func (t *tab) searchesUnits() {
	t.open("/units")
	t.sees("main", "talker")
	t.do(chromedp.SendKeys("input", "Till["))
	t.sees("main", "No units")
	t.click("Units")
	if t.sees("main", "talker"); evaluate[string](t, "document.querySelector('input').value") != "" {
		t.Error("the field keeps a search that the list doesn't have")
	}
}

// confirms follows a link to a plan, and carries it out.
func (t *tab) confirms(label, command string, plan ...string) {
	t.Helper()
	t.click(label + "…")
	t.sees(".plan", append(plan, command)...)
	t.click(label)
	t.ends("Done", command)
}

// ends waits for the result of an action, and leaves its view.
func (t *tab) ends(verdict string, texts ...string) {
	t.Helper()
	t.sees("#result h1:not(.busy)", verdict)
	t.sees("#result", texts...)
	t.picture("result-" + verdict)
	t.click(t.text("#result .button"))
}

func (t *tab) acts() {
	t.open("/")
	t.click("till")
	t.sees("main", "Restart…")
	before := t.active("till.service")["till.service"]
	t.confirms("Restart", "clusterctl restart till.service", "stopped and started again")
	t.eventually("it has a new process", soon, func() (string, bool) {
		now := t.units("till.service")[0].States[0]
		return fmt.Sprint(now), now.MainPID != 0 && now.MainPID != before.MainPID
	})
	t.confirms("Stop", "clusterctl stop till.service", "would be stopped")
	t.sees(".head", "stopped")
	t.confirms("Start", "clusterctl start till.service", "would be launched")
	t.sees(".head", "running")

	t.open("/units/job.service")
	t.sees(".head", "finished")
	t.confirms("Restart", "clusterctl restart job.service")
	t.eventually("the job has run again", soon, func() (string, bool) { return t.text("#journal"), strings.Count(t.text("#journal"), "has run") == 2 })

	t.open("/apps/till")
	t.click("Release 1")
	t.click("Roll back to this…")
	t.sees(".plan", "+Environment=VERSION=1", "clusterctl rollback --set till 1")
	t.click("Roll back")
	t.ends("Done", "the next clusterctl apply undoes this rollback")
	t.sees("main", "Release 3 good", "back to release 1")
	if got := t.ctl("exec", "till", "env"); !strings.Contains(got, "VERSION=1") {
		t.Errorf("after the rollback, the unit has %s", got)
	}

	t.ctl("unload", "talker") // it can't leave m1
	defer t.ctl("start", "talker")
	t.open("/machines/" + before.Hostname)
	t.confirms("Drain", "clusterctl machine drain "+before.Hostname, "till.service would move")
	t.eventually("the unit has left", soon, func() (string, bool) { return t.text("main"), !strings.Contains(t.text("main"), "till") })
	t.confirms("Restore", "clusterctl machine restore "+before.Hostname)
	t.sees(".head", "alive")
	t.ctl("machine", "cordon", "m2")
	t.open("/machines/m2")
	t.confirms("Uncordon", "clusterctl machine uncordon m2")
	t.sees(".head", "alive")
}

func (t *tab) actsOnce() {
	t.open("/do/restart/talker.service")
	t.sees(".plan", "started again")
	if posts := evaluate[int](t, `(async () => {
		const button = document.querySelector('.primary'), real = fetch;
		let posts = 0;
		fetch = (url, options) => (posts += options.method === 'POST', real(url, options));
		for (; button.isConnected && posts < 2; await new Promise(resolve => setTimeout(resolve))) button.click();
		return posts;
	})()`); posts != 1 {
		t.Errorf("the action was sent %d times", posts)
	}
}

// posts asks for an action for which the page offers no button, and returns its exit code.
func (t *tab) posts(path string) int {
	const script = "fetch(%q, {method: 'POST', headers: {Authorization: 'Bearer ' + localStorage.token}})" +
		".then(r => r.text())"
	return t.exitCodeIn(evaluate[string](t, fmt.Sprintf(script, path)))
}

func (t *tab) limitsViewer() {
	link, _ := t.servePage(t.as("vera", "viewer")...)
	viewer := t.newTab().logIn(link)
	viewer.open("/units/till.service")
	if viewer.sees("body", "vera · viewer", "Journal"); viewer.text(".actions") != "" {
		t.Errorf("a viewer is offered %s", viewer.text(".actions"))
	}
	for _, path := range []string{"/do/stop/till.service", "/do/rollback-set/till?to=2", "/do/drain/m2"} {
		if exit := viewer.posts(path); exit != 5 {
			t.Errorf("%s: a viewer gets the exit code %d", path, exit)
		}
	}
	t.ctl("operator", "revoke", "vera")
	if viewer.sees("#login", "was revoked"); viewer.text("main") != "" {
		t.Errorf("after the revocation, the page shows %s", viewer.text("main"))
	}
}

func (t *tab) limitsDeployer() {
	link, _ := t.servePage(t.as("ci", "deployer", "--set", "till")...)
	deployer := t.newTab().logIn(link)
	for path, text := range map[string]string{"/": "1 running", "/units": "till", "/apps/till": "Release 1", "/units/till.service": "Started till",
		"/units/talker.service": "Not found", "/what-if": "Not allowed", "/machines/m1": "Not allowed",
		"/events": "Not allowed", "/apps/till/journal": "Started till", "/apps/duet/journal": "Not "} {
		deployer.open(path)
		if deployer.sees("main", text); strings.Contains(deployer.text("main"), "choosy") {
			t.Errorf("%s shows a deployer another unit: %s", path, deployer.text("main"))
		}
	}
	if menu := deployer.text("nav"); menu != "Overview Units" {
		t.Errorf("a deployer's menu has %s", menu)
	}
	deployer.open("/apps/till")
	deployer.sees("tbody", "iB")
	own := deployer.posts("/do/restart/till.service")
	if other := deployer.posts("/do/stop/talker.service"); own != 0 || other == 0 {
		t.Errorf("a deployer gets the exit code %d for its unit, and %d for another", own, other)
	}
}

func (t *tab) worksOverSSH() {
	program, err := filepath.Abs(filepath.Join(bin, "clusterctl"))
	ssh := t.file("ssh", "#!/bin/sh\nexec "+program+" lab shell m1 -- sh -c \"$4\"\n") // a stand-in, which leads to m1
	if err != nil || os.Chmod(ssh, 0o755) != nil {
		t.Fatal("there is no stand-in for ssh")
	}
	t.env = []string{"PATH=" + filepath.Dir(ssh) + ":" + os.Getenv("PATH")}
	link, _ := t.servePage("--endpoint", "ssh://m1.example")
	remote := t.newTab().logIn(link)
	remote.click("talker")
	remote.sees("#journal", "a later line")
}
