package web

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/webclient"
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
	cluster.TakeTurn(test)
	c := cluster.Boot(test, lab.Options{Name: "web", Machines: 2})
	dir := console.Unpack(c, pageFiles)
	c.Pipe("m1", []byte("plain line\n\x1b[31m"+markup+"\x1b[0m\n"), "cat >/var/lib/words")
	c.In(dir, "apply", "--yes", "till")
	console.Shell(c, dir, "sed -i s/VERSION=1/VERSION=2/ till/till.container")
	c.In(dir, "apply", "--yes", "-m", markup, "till")
	c.In(dir, "start", "--no-block", "talker.service", "choosy.service", "job.service")
	c.Ctl("machine", "set", "m2", "note=<i>")
	link, stop := webclient.ServePage(c)
	admin := webclient.Browser(c).LogIn(link)
	for _, step := range []struct {
		name string
		do   func(*webclient.Tab)
	}{
		{"the browser gets a file", logsInByFile},
		{"the link works once", func(t *webclient.Tab) {
			other := webclient.Browser(t.Cluster)
			other.Do(chromedp.Navigate(link))
			other.Sees("#login", "used already", "Log in")
		}},
		{"a login outlasts a machine that is starting", retriesLogin},
		{"users' text stays text", showsText},
		{"the journal", followsJournal},
		{"a pause and a period", pausesJournal},
		{"an application's journal", joinsJournals},
		{"events", showsEvents},
		{"the search for units", searchesUnits},
		{"CPU and memory", comparesUse},
		{"actions", acts},
		{"actions that are blocked", showsBlockedActions},
		{"an action that takes long", waitsForAction},
		{"after an automatic rollback", keepsRelease},
		{"further clicks do nothing", actsOnce},
		{"seven tabs", func(t *webclient.Tab) {
			for range 7 {
				more := t.NewTab()
				more.Open("/units/talker.service")
				more.Sees("#journal", "plain line")
			}
		}},
		{"a viewer", limitsViewer},
		{"a deployer", limitsDeployer},
		{"over ssh", worksOverSSH},
		{"logging out frees the port", logsOut},
		{"a lost connection", func(t *webclient.Tab) {
			t.Open("/do/stop/talker.service")
			t.Sees(".plan", "would be stopped")
			t.Must("m1", "systemctl", "stop", "clusterd")
			t.Sees("#lost", "No connection")
			click(t, "Stop")
			t.Sees("#toast", "Nothing was done")
			t.Must("m1", "systemctl", "start", "clusterd")
			t.Eventually("the notice goes", cluster.Failover, func() (string, bool) { return t.Text("#lost"), t.Text("#lost") == "" })
			stop()
			t.Sees("#lost", "does not answer")
			click(t, "Units")
			t.Sees("main", "appears when the connection is back")
		}},
	} {
		test.Run(step.name, func(t *testing.T) {
			step.do(&webclient.Tab{Cluster: cluster.New(t, c.Lab), Ctx: admin.Ctx, Origin: admin.Origin})
		})
	}
}

func logsInByFile(t *webclient.Tab) {
	dir := t.TempDir()
	t.Env = append(t.Env, "BROWSER=true", "HOME="+dir, "XDG_RUNTIME_DIR="+dir)
	webclient.ServePage(t.Cluster, "--no-open=false")
	var page string
	t.Eventually("the file is written", cluster.Soon, func() (string, bool) {
		pages, _ := filepath.Glob(dir + "/*.html") // the pattern is valid
		page = strings.Join(pages, " ")
		text, err := os.ReadFile(page)
		return fmt.Sprint(err), len(text) > 0
	})
	other := t.NewTab()
	other.Do(chromedp.Navigate("file://" + page))
	t.Eventually("it has logged in", cluster.Soon, func() (string, bool) { // evaluation fails while the page changes
		text, err := chromedp.Run(other.Ctx, chromedp.Evaluate[string]("document.body.innerText"))
		return fmt.Sprint(text, err), strings.Contains(text, "Log out")
	})
}

func retriesLogin(t *webclient.Tab) {
	link, _ := webclient.ServePage(t.Cluster)
	origin, code, _ := strings.Cut(link, "/#")
	other := t.NewTab()
	other.Do(chromedp.Navigate(origin))
	other.Sees("#login", "Log in")
	webclient.Evaluate[bool](other, fmt.Sprintf(`(real => {
		fetch = async () => (fetch = real, new Response('{}', {status: 503}));
		location.hash = %q;
		return true;
	})(fetch)`, code))
	other.Sees("#session", "Log out")
}

func showsText(t *webclient.Tab) {
	for path, text := range map[string]string{"/": markup, "/units": markup, "/units/till.service": markup,
		"/apps/till": markup, "/apps/till/releases/2": markup, "/events": markup,
		"/units/talker.service": "m1 " + markup, "/units/choosy.service": "lacks a=<i>b",
		"/machines/m2": "note=<i>", "/apps/%3Ci%3E": "<i>", "/units?q=%22%3E%3Ci%3E": "No units"} {
		t.Open(path)
		if t.Sees("main", text); webclient.Evaluate[bool](t, "!!document.querySelector('main i')") {
			t.Errorf("%s has an element from a user's text", path)
		}
	}
}

func followsJournal(t *webclient.Tab) {
	t.Open("/units/talker.service")
	t.Sees("#journal", "plain line")
	t.Pipe("m1", []byte("a later line (1+1)\n"), "cat >/var/lib/words")
	t.Ctl("restart", "talker")
	if t.Sees("#journal", "a later line"); strings.Count(t.Text("#journal"), "plain line") != 1 {
		t.Errorf("a line is shown twice: %s", t.Text("#journal"))
	}
	t.Do(chromedp.KeyEvent("/"))
	// unlike a keyboard, chromedp types a key that the page has taken
	webclient.Evaluate[bool](t, "!document.activeElement.select()")
	t.Do(chromedp.KeyEvent("LINE (1+"))
	t.Eventually("the search leaves one line", cluster.Soon, func() (string, bool) {
		seen := t.Text("#journal")
		return seen, strings.Contains(seen, "a later line") && !strings.Contains(seen, "plain line")
	})
	if got := webclient.Evaluate[string](t, "document.activeElement.value + location.search"); got != "LINE (1+?q=LINE+%281%2B" {
		t.Errorf("the field and the address have %q", got)
	}
}

func searchesUnits(t *webclient.Tab) {
	t.Open("/units")
	t.Sees("main", "talker")
	t.Do(chromedp.SendKeys("input", "Till["))
	t.Sees("main", "No units")
	click(t, "Units")
	if t.Sees("main", "talker"); webclient.Evaluate[string](t, "document.querySelector('input').value") != "" {
		t.Error("the field keeps a search that the list doesn't have")
	}
}

// confirms follows a link to a plan, and carries it out.
func confirms(t *webclient.Tab, label, command string, plan ...string) {
	t.Helper()
	click(t, label+"…")
	t.Sees(".plan", append(plan, command)...)
	click(t, label)
	ends(t, "Done", command)
}

// ends waits for the result of an action, and leaves its view.
func ends(t *webclient.Tab, verdict string, texts ...string) {
	t.Helper()
	t.Sees("#result h1:not(.busy)", verdict)
	t.Sees("#result", texts...)
	picture(t, "result-"+verdict)
	click(t, t.Text("#result .button"))
}

func acts(t *webclient.Tab) {
	t.Open("/")
	click(t, "till")
	t.Sees("main", "Restart…")
	before := t.Active("till.service")["till.service"]
	confirms(t, "Restart", "clusterctl restart till.service", "stopped and started again")
	t.Eventually("it has a new process", cluster.Soon, func() (string, bool) {
		now := t.Units("till.service")[0].States[0]
		return fmt.Sprint(now), now.MainPID != 0 && now.MainPID != before.MainPID
	})
	confirms(t, "Stop", "clusterctl stop till.service", "would be stopped")
	t.Sees(".head", "stopped")
	confirms(t, "Start", "clusterctl start till.service", "would be launched")
	t.Sees(".head", "running")

	t.Open("/units/job.service")
	t.Sees(".head", "finished")
	confirms(t, "Restart", "clusterctl restart job.service")
	t.Eventually("the job has run again", cluster.Soon, func() (string, bool) {
		return t.Text("#journal"), strings.Count(t.Text("#journal"), "has run") == 2
	})

	t.Open("/apps/till")
	click(t, "Release 1")
	click(t, "Roll back to this…")
	t.Sees(".plan", "+Environment=VERSION=1", "clusterctl rollback --set till 1")
	click(t, "Roll back")
	ends(t, "Done", "the next clusterctl apply undoes this rollback")
	t.Sees("main", "Release 3 good", "back to release 1")
	if got := t.Ctl("exec", "till", "env"); !strings.Contains(got, "VERSION=1") {
		t.Errorf("after the rollback, the unit has %s", got)
	}

	t.Ctl("unload", "talker") // it can't leave m1
	defer t.Ctl("start", "talker")
	t.Open("/machines/" + before.Hostname)
	confirms(t, "Drain", "clusterctl machine drain "+before.Hostname, "till.service would move")
	t.Eventually("the unit has left", cluster.Soon, func() (string, bool) {
		return t.Text("main"), !strings.Contains(t.Text("main"), "till")
	})
	confirms(t, "Restore", "clusterctl machine restore "+before.Hostname)
	t.Sees(".head", "alive")
	t.Ctl("machine", "cordon", "m2")
	t.Open("/machines/m2")
	confirms(t, "Uncordon", "clusterctl machine uncordon m2")
	t.Sees(".head", "alive")
}

func actsOnce(t *webclient.Tab) {
	t.Open("/do/restart/talker.service")
	t.Sees(".plan", "started again")
	if posts := webclient.Evaluate[int](t, `(async () => {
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
func posts(t *webclient.Tab, path string) int {
	const script = "fetch(%q, {method: 'POST', headers: {Authorization: 'Bearer ' + localStorage.token}})" +
		".then(r => r.text())"
	return exitCodeIn(t.Cluster, webclient.Evaluate[string](t, fmt.Sprintf(script, path)))
}

func limitsViewer(t *webclient.Tab) {
	link, _ := webclient.ServePage(t.Cluster, webclient.As(t.Cluster, "vera", "viewer")...)
	viewer := t.NewTab().LogIn(link)
	viewer.Open("/units/till.service")
	if viewer.Sees("body", "vera · viewer", "Journal"); viewer.Text(".actions") != "" {
		t.Errorf("a viewer is offered %s", viewer.Text(".actions"))
	}
	for _, path := range []string{"/do/stop/till.service", "/do/rollback-set/till?to=2", "/do/drain/m2"} {
		if exit := posts(viewer, path); exit != 5 {
			t.Errorf("%s: a viewer gets the exit code %d", path, exit)
		}
	}
	t.Ctl("operator", "revoke", "vera")
	if viewer.Sees("#login", "was revoked"); viewer.Text("main") != "" {
		t.Errorf("after the revocation, the page shows %s", viewer.Text("main"))
	}
}

func limitsDeployer(t *webclient.Tab) {
	link, _ := webclient.ServePage(t.Cluster, webclient.As(t.Cluster, "ci", "deployer", "--set", "till")...)
	deployer := t.NewTab().LogIn(link)
	for path, text := range map[string]string{"/": "1 running", "/units": "till", "/apps/till": "Release 1",
		"/units/till.service":   "Started till",
		"/units/talker.service": "Not found", "/what-if": "Not allowed", "/machines/m1": "Not allowed",
		"/events": "Not allowed", "/apps/till/journal": "Started till", "/apps/duet/journal": "Not "} {
		deployer.Open(path)
		if deployer.Sees("main", text); strings.Contains(deployer.Text("main"), "choosy") {
			t.Errorf("%s shows a deployer another unit: %s", path, deployer.Text("main"))
		}
	}
	if menu := deployer.Text("nav"); menu != "Overview Units" {
		t.Errorf("a deployer's menu has %s", menu)
	}
	deployer.Open("/apps/till")
	deployer.Sees("tbody", "iB")
	own := posts(deployer, "/do/restart/till.service")
	if other := posts(deployer, "/do/stop/talker.service"); own != 0 || other == 0 {
		t.Errorf("a deployer gets the exit code %d for its unit, and %d for another", own, other)
	}
}

func worksOverSSH(t *webclient.Tab) {
	program, err := filepath.Abs(filepath.Join(cluster.Bin, "clusterctl"))
	ssh := t.File("ssh", "#!/bin/sh\nexec "+program+" lab shell m1 -- sh -c \"$4\"\n") // a stand-in, which leads to m1
	if err != nil || os.Chmod(ssh, 0o755) != nil {
		t.Fatal("there is no stand-in for ssh")
	}
	t.Env = []string{"PATH=" + filepath.Dir(ssh) + ":" + os.Getenv("PATH")}
	link, _ := webclient.ServePage(t.Cluster, "--endpoint", "ssh://m1.example")
	remote := t.NewTab().LogIn(link)
	click(remote, "talker")
	remote.Sees("#journal", "a later line")
}
