package functional

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// inbox is a server in the lab's network that stands for all receivers, one for each path.
type inbox struct {
	url string

	mu   sync.Mutex
	got  map[string][]string
	down string // this receiver answers with an error
}

const inboxToken = "hunter2-token"

func (c *cluster) newInbox() *inbox {
	listener, err := c.lab.Listen()
	if err != nil {
		c.Fatal(err)
	}
	in := &inbox{url: "http://" + listener.Addr().String() + "/" + inboxToken + "/", got: map[string][]string{}}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var m struct{ Title, Text string }
		_ = json.NewDecoder(r.Body).Decode(&m) // a ping has no body
		in.mu.Lock()
		defer in.mu.Unlock()
		if name := filepath.Base(r.URL.Path); name == in.down {
			http.Error(w, "no "+r.URL.Path, http.StatusServiceUnavailable)
		} else {
			in.got[name] = append(in.got[name], m.Title+"\n"+m.Text)
		}
	})}
	go server.Serve(listener)
	c.Cleanup(func() { server.Close() })
	return in
}

func (in *inbox) setDown(name string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.down = name
}

// with waits for a message that has a text, and returns all of these.
func (in *inbox) with(c *cluster, name, text string) (found []string) {
	c.Helper()
	c.eventually(name+" is told: "+text, 3*time.Minute, func() (string, bool) {
		in.mu.Lock()
		defer in.mu.Unlock()
		for _, m := range in.got[name] {
			if strings.Contains(m, text) {
				found = append(found, m)
			}
		}
		return strings.Join(in.got[name], "\n---\n"), len(found) > 0
	})
	return found
}

// TestNotifications has a release rolled back, and then kills the leader, which has 20 units and a
// site's database, while one receiver is down and another is muted.
func TestNotifications(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "notify"})
	var leader string
	c.eventually("three members and a leader", time.Minute, func() (string, bool) {
		voters, leads, err := c.members("m1")
		leader = leads
		return fmt.Sprint(voters, leader, err), len(voters) == 3 && leader != ""
	})
	stays := map[bool]string{true: "m2", false: "m1"}[leader == "m1"]
	c, in, dir := c.with("", stays), c.newInbox(), filepath.Join(t.TempDir(), "shop")
	c.ctl("notify", "add", "phone", in.url+"phone")
	c.ctl("notify", "add", "--heartbeat", "monitor", in.url+"monitor")
	in.with(c, "monitor", "")
	if code, out := c.shell(t.TempDir(), "echo "+in.url+"team | clusterctl notify add team - && clusterctl notify test"); code != 0 {
		t.Fatalf("add and test a receiver: %s", out)
	}
	in.with(c, "team", "test message")
	c.ctl("notify", "add", "sleeper", in.url+"sleeper")
	c.refused(2, []string{"not a length of time"}, "notify", "mute", "--for", "lunch")
	c.ctl("notify", "mute", "sleeper", "--for", "1d")

	write := func(name, text string) {
		if err := os.MkdirAll(dir, 0o755); err != nil || os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644) != nil {
			t.Fatalf("write %s: %v", name, err)
		}
	}
	write("web.service", brief("[X-Cluster]\nMachineID="+stays+"\n"))
	c.ctl("apply", "--yes", dir)
	write("new.service", "[Service]\nExecStart=/bin/false\n")
	c.refused(9, nil, "apply", "--yes", dir)
	c.ctl("submit", c.file("pinned@.service", brief("[X-Cluster]\nMachineID="+leader+"\n")))
	c.ctl("scale", "pinned@", "20")
	c.install("site")
	c.ctl("ingress", "enable", "--machines", stays)
	c.ctl("apply", "--yes", "--set", "wiki", c.dir(map[string]string{
		"wiki.service": "[Unit]\nAfter=db.service\n[Service]\nExecStart=/var/lib/site wiki\n" + routed("wiki.example.org") + "MachineID=" + stays + "\n",
		"db.container": site("db", "Volume=pages:/data\n[X-Cluster]\nPrefer=hostname="+leader+"\n"),
	}))
	in.with(c, "phone", "application shop release 2 was rolled back: new")
	c.eventually("both messages are recorded", soon, func() (string, bool) {
		out := c.ctl("notify", "list", "--output=json")
		return out, strings.Count(out, `"sent"`) == 2
	})

	in.setDown("team")
	c.cutPower(leader)
	death := in.with(c, "phone", leader+" dead")
	outage := "wiki.example.org is down: " + leader + " is dead, and has its data"
	if !strings.HasPrefix(death[0], "clusterd: "+outage+"\n"+outage) || !strings.Contains(death[0], "\n  - and 18 more") {
		t.Errorf("want one message with the outage, the death, and its 21 units under it:\n%s", death[0])
	}
	story := regexp.MustCompile(`Muted: sleeper until .*\n\n` + outage + `\n  next: .*\n\n` + leader + ` dead.*\n  next: .*\n  - db pending`)
	if seen := c.ctl("status"); !story.MatchString(seen) {
		t.Errorf("want the mute, the outage, the death, and its units under it:\n%s", seen)
	}
	c.adviceShows(outage, "clusterctl explain db", "pages")
	c.ctl("notify", "unmute")
	c.eventually("status shows the receiver's trouble", soon, func() (string, bool) {
		out := c.try("is-system-running").stderr
		return out, strings.Contains(out, "receiver team gets no notifications: HTTP status 503")
	})
	shown := c.ctl("notify", "list") + c.try("notify", "test", "team").String() + c.journal(stays, "clusterd")
	if strings.Contains(shown, inboxToken) || !strings.Contains(shown, "failing since") {
		t.Errorf("want the trouble, and no URL:\n%s", shown)
	}
	in.setDown("")
	in.with(c, "team", leader+" dead")
	if first := in.with(c, "sleeper", "")[0]; !strings.Contains(first, outage) {
		t.Errorf("want no message during the mute, and the outage after it:\n%s", first)
	}

	if err := c.lab.Start(t.Context(), leader); err != nil {
		t.Fatal(err)
	}
	write("new.service", brief("[X-Cluster]\nMachineID="+stays+"\n"))
	c.ctl("apply", "--yes", dir)
	c.eventually("all is well", time.Minute, func() (string, bool) {
		r := c.try("is-system-running")
		return r.String(), r.code == 0
	})
	for _, name := range []string{"phone", "team"} {
		in.with(c, name, "Over: "+leader+" dead")
		for _, once := range []string{"application shop needs attention", "clusterd: " + outage, "Over: " + outage, "Over: " + leader + " dead"} {
			if got := in.with(c, name, once); len(got) != 1 {
				t.Errorf("%s was told %d times: %q", name, len(got), got)
			}
		}
	}
}
