package monitoring

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

func setDown(in *diagnosis.Inbox, name string) {
	in.Mu.Lock()
	defer in.Mu.Unlock()
	in.Down = name
}

// TestNotifications has a release rolled back, and then kills the leader, which has 20 units and a
// site's database, while one receiver is down and another is muted.
func TestNotifications(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "notify"})
	var leader string
	c.Eventually("three members and a leader", time.Minute, func() (string, bool) {
		voters, leads, err := controlplane.Members(c, "m1")
		leader = leads
		return fmt.Sprint(voters, leader, err), len(voters) == 3 && leader != ""
	})
	stays := map[bool]string{true: "m2", false: "m1"}[leader == "m1"]
	in := diagnosis.NewInbox(c)
	c = c.With("", stays)
	dir := filepath.Join(t.TempDir(), "shop")
	c.Ctl("notify", "add", "phone", in.URL+"phone")
	c.Ctl("notify", "add", "--heartbeat", "monitor", in.URL+"monitor")
	in.With(c, "monitor", "")
	if code, out := console.Shell(c, t.TempDir(), "echo "+in.URL+"team | clusterctl notify add team - && clusterctl notify test"); code != 0 {
		t.Fatalf("add and test a receiver: %s", out)
	}
	in.With(c, "team", "test message")
	c.Ctl("notify", "add", "sleeper", in.URL+"sleeper")
	c.Refused(2, []string{"not a length of time"}, "notify", "mute", "--for", "lunch")
	c.Ctl("notify", "mute", "sleeper", "--for", "1d")

	write := func(name, text string) {
		if err := os.MkdirAll(dir, 0o755); err != nil || os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644) != nil {
			t.Fatalf("write %s: %v", name, err)
		}
	}
	write("web.service", cluster.Brief("[X-Cluster]\nMachineID="+stays+"\n"))
	c.Ctl("apply", "--yes", dir)
	write("new.service", "[Service]\nExecStart=/bin/false\n")
	c.Refused(9, nil, "apply", "--yes", dir)
	c.Ctl("submit", c.File("pinned@.service", cluster.Brief("[X-Cluster]\nMachineID="+leader+"\n")))
	c.Ctl("scale", "pinned@", "20")
	c.Install("site")
	c.Ctl("ingress", "enable", "--machines", stays)
	c.Ctl("apply", "--yes", "--set", "wiki", c.DirWith(map[string]string{
		"wiki.service": "[Unit]\nAfter=db.service\n[Service]\nExecStart=/var/lib/site wiki\n" +
			website.Routed("wiki.example.org") + "MachineID=" + stays + "\n",
		"db.container": website.Site("db", "Volume=pages:/data\n[X-Cluster]\nPrefer=hostname="+leader+"\n"),
	}))
	in.With(c, "phone", "application shop release 2 was rolled back: new")
	c.Eventually("both messages are recorded", cluster.Soon, func() (string, bool) {
		out := c.Ctl("notify", "list", "--output=json")
		return out, strings.Count(out, `"sent"`) == 2
	})

	setDown(in, "team")
	c.CutPower(leader)
	death := in.With(c, "phone", leader+" dead")
	outage := "wiki.example.org is down: " + leader + " is dead, and has its data"
	if !strings.HasPrefix(death[0], "clusterd: "+outage+"\n"+outage) || !strings.Contains(death[0], "\n  - and 18 more") {
		t.Errorf("want one message with the outage, the death, and its 21 units under it:\n%s", death[0])
	}
	story := regexp.MustCompile(`Muted: sleeper until .*\n\n` + outage + `\n  next: .*\n\n` + leader + ` dead.*\n  next: .*\n  - db pending`)
	if seen := c.Ctl("status"); !story.MatchString(seen) {
		t.Errorf("want the mute, the outage, the death, and its units under it:\n%s", seen)
	}
	diagnosis.AdviceShows(c, outage, "clusterctl explain db", "pages")
	c.Ctl("notify", "unmute")
	c.Eventually("status shows the receiver's trouble", cluster.Soon, func() (string, bool) {
		out := c.Try("is-system-running").Stderr
		return out, strings.Contains(out, "receiver team gets no notifications: HTTP status 503")
	})
	shown := c.Ctl("notify", "list") + c.Try("notify", "test", "team").String() + c.Journal(stays, "clusterd")
	if strings.Contains(shown, diagnosis.InboxToken) || !strings.Contains(shown, "failing since") {
		t.Errorf("want the trouble, and no URL:\n%s", shown)
	}
	setDown(in, "")
	in.With(c, "team", leader+" dead")
	if first := in.With(c, "sleeper", "")[0]; !strings.Contains(first, outage) {
		t.Errorf("want no message during the mute, and the outage after it:\n%s", first)
	}

	if err := c.Lab.Start(t.Context(), leader); err != nil {
		t.Fatal(err)
	}
	write("new.service", cluster.Brief("[X-Cluster]\nMachineID="+stays+"\n"))
	c.Ctl("apply", "--yes", dir)
	c.Eventually("all is well", time.Minute, func() (string, bool) {
		r := c.Try("is-system-running")
		return r.String(), r.Code == 0
	})
	for _, name := range []string{"phone", "team"} {
		in.With(c, name, "Over: "+leader+" dead")
		for _, once := range []string{"application shop needs attention", "clusterd: " + outage, "Over: " + outage, "Over: " + leader + " dead"} {
			if got := in.With(c, name, once); len(got) != 1 {
				t.Errorf("%s was told %d times: %q", name, len(got), got)
			}
		}
	}
}
