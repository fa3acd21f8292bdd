package applications

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1"

	"github.com/clusterd/clusterd/functional/e2e/popularimages"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

// shop is a directory of unit files that changes as one in git does, and the
// cluster that is to be as it says.
type shop struct {
	*cluster.Cluster
	dir string
}

// TestShop is the story of a week: a directory is applied, changed well and
// badly, and brought back while customers ask through a proxy; machines come and
// go; what leaves the directory leaves the cluster.
func TestShop(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "story", Machines: 4}))
	pushProxy(c)
	s := &shop{c, filepath.Join(t.TempDir(), "bookshop")}
	if err := os.CopyFS(s.dir, os.DirFS("functional/testdata/bookshop")); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name string
		do   func(s *shop)
	}{
		{"applied", (*shop).applied},
		{"changed well", (*shop).changedWell},
		{"changed badly", (*shop).changedBadly},
		{"rolled back", (*shop).rolledBack},
		{"a machine dies", (*shop).machineDies},
		{"a machine is drained", (*shop).machineDrained},
		{"a file leaves", (*shop).fileLeaves},
	} {
		ok := t.Run(step.name, func(t *testing.T) { step.do(&shop{cluster.New(t, c.Lab), s.dir}) })
		if !ok {
			return // each step begins where the one before ended
		}
	}
}

// applied starts it all, and finds nothing to do afterwards.
func (s *shop) applied() {
	s.Refused(8, nil, "apply", "--dry-run", s.dir)
	for _, secret := range []string{"session-key", "db-password"} {
		s.Ctl("secret", "set", secret, s.File(secret, "swordfish-"+secret))
	}
	s.Ctl("apply", "--yes", s.dir)
	s.Active("web@*", "db.service", "nightly.timer")
	s.KeepsUnits("a second apply", s.Active("web@*", "db.service"), func() {
		s.Ctl("apply", "--yes", s.dir)
		s.Ctl("apply", "--dry-run", s.dir)
	})
	s.open()
	s.pages("page 1")
}

// open waits until the proxy of each machine has found the web servers.
func (s *shop) open() {
	customer := s.customer()
	for _, m := range s.Running() {
		s.Eventually("the proxy on "+m+" knows the web servers", cluster.Soon, func() (string, bool) {
			page, err := s.get(customer, m)
			return page, err == nil
		})
	}
}

// changedWell gives the web servers another configuration.
func (s *shop) changedWell() {
	s.edit("web.conf", "VERSION=1", "VERSION=2")
	s.served(func() { s.Ctl("apply", "--yes", "-m", "release 2", s.dir) })
	s.pages("page 2")
}

// changedBadly tries versions that don't work. The one before comes back by itself.
func (s *shop) changedBadly() {
	for what, bad := range map[string]struct{ file, old, new, says string }{
		"it ends at once":      {"web.conf", "VERSION=2", "VERSION=3; echo no such shelf; exit 1", "no such shelf"},
		"it is never healthy":  {"web.conf", "PORT=8080", "PORT=8081", "health"},
		"its image is missing": {"web@.container", "Image=busybox", "Image=busybox:none", "busybox:none"},
	} {
		s.edit(bad.file, bad.old, bad.new)
		s.served(func() { s.Refused(9, []string{bad.says}, "apply", "--yes", "-m", what, s.dir) })
		s.pages("page 2")
		s.edit(bad.file, bad.new, bad.old)
	}
}

// rolledBack brings release 1 back, and then the directory to what runs.
func (s *shop) rolledBack() {
	s.served(func() { s.Ctl("rollback", "web@*") })
	s.pages("page 1")
	s.edit("web.conf", "VERSION=2", "VERSION=1")
	s.KeepsUnits("an apply of what runs", s.Active("web@*"), func() { s.Ctl("apply", "--yes", s.dir) })
}

// machineDies cuts the power of a machine that has a web server, but not the data.
func (s *shop) machineDies() {
	data := s.Active("db.service")["db.service"].Hostname
	var dead string
	for _, state := range s.Active("web@*") {
		if state.Hostname != data {
			dead = state.Hostname
		}
	}
	asked := s.Running()[0]
	if asked == dead {
		asked = data
	}
	s.servedAt(asked, func() {
		if err := s.Lab.Kill(dead); err != nil {
			s.Fatal(err)
		}
		s.Eventually("three web servers on the others", 2*cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(s.Units("web@*"))
			return seen, strings.Count(seen, "active/running") == 3 && !strings.Contains(seen, dead)
		})
	})
	if err := s.Lab.Start(s.Context(), dead); err != nil {
		s.Fatal(err)
	}
	s.Eventually("the proxy is on all four again", cluster.Soon, func() (string, bool) {
		seen := cluster.Summary(s.Units("proxy"))
		return seen, strings.Count(seen, "active/running") == 4
	})
	s.open()
}

// machineDrained takes everything off the machine that has the data, except the
// unit that needs the data; that unit moves once the data is moved.
func (s *shop) machineDrained() {
	data := s.Active("db.service")["db.service"].Hostname
	orders := func(machine string) string { return s.Must(machine, "cat", "/var/lib/nsrun/volumes/shop-data/orders") }
	before := orders(data)
	s.served(func() {
		s.Refused(124, []string{"its data (shop-data", "clusterctl volume move shop-data"}, "machine", "drain", data, "--deadline", "5s")
	})
	s.Eventually("three web servers are on other machines than "+data, cluster.Soon, func() (string, bool) {
		web := cluster.Summary(s.Units("web@*"))
		return web, strings.Count(web, "active/running") == 3 && !strings.Contains(web, " "+data+" ")
	})
	to := s.Active("web@1")["web@1.service"].Hostname
	s.Ctl("stop", "db")
	s.Ctl("volume", "move", "shop-data", to)
	s.Ctl("start", "db")
	if now := s.Active("db.service")["db.service"].Hostname; now != to {
		s.Errorf("the data is on %s, the database on %s", to, now)
	}
	s.Eventually(fmt.Sprintf("the database has added an order to %q", before), cluster.Soon, func() (string, bool) {
		after := orders(to)
		return after, strings.HasPrefix(after, before+"\n")
	})
	s.Ctl("machine", "restore", data)
}

// fileLeaves deletes the job at night.
func (s *shop) fileLeaves() {
	for _, file := range []string{"nightly.timer", "nightly.container"} {
		if err := os.Remove(filepath.Join(s.dir, file)); err != nil {
			s.Fatal(err)
		}
	}
	s.KeepsUnits("deleting a file", s.Active("web@*", "db.service"), func() { s.Ctl("apply", "--yes", s.dir) })
	if left := s.Units("nightly*"); len(left) != 0 {
		s.Errorf("left: %s", cluster.Summary(left))
	}
}

// edit changes a file of the directory.
func (s *shop) edit(file, old, new string) {
	s.Helper()
	path := filepath.Join(s.dir, file)
	text, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(text), old) {
		s.Fatalf("%s has no %q: %v\n%s", file, old, err, text)
	}
	if err := os.WriteFile(path, bytes.ReplaceAll(text, []byte(old), []byte(new)), 0o644); err != nil {
		s.Fatal(err)
	}
}

// get asks the proxy of a machine for the shop's page.
func (s *shop) get(client *http.Client, machine string) (string, error) {
	answer, err := client.Get("http://" + machine + "/")
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", answer.Status, page)
	}
	return strings.TrimSpace(string(page)), err
}

// customer is a client in the lab's network.
func (s *shop) customer() *http.Client {
	addresses := map[string]string{}
	machines, err := s.Lab.Status()
	if err != nil {
		s.Fatal(err)
	}
	for _, m := range machines {
		addresses[m.Name+":80"] = m.Address + ":80"
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return s.Lab.Dial(ctx, addresses[address])
	}
	return &http.Client{Timeout: cluster.Soon, Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 100}}
}

// pages fails unless each of the web servers has that page.
func (s *shop) pages(want string) {
	s.Helper()
	customer := s.customer()
	for range 2 * len(s.Active("web@*")) {
		for _, m := range s.Running() {
			if got, err := s.get(customer, m); err != nil || got != want {
				s.Errorf("the proxy on %s answers %q, %v; want %q", m, got, err, want)
			}
		}
	}
}

// served fails if one of 100 requests a second is not answered while do runs. At least 100
// are sent, however short that is.
func (s *shop) served(do func()) {
	s.Helper()
	s.servedAt(s.Running()[0], do)
}

// servedAt is served with the proxy of a machine.
func (s *shop) servedAt(machine string, do func()) {
	s.Helper()
	s.servedWith(machine, regexp.MustCompile(""), do)
}

// unansweredMax is how many requests of servedWith may wait at once.
const unansweredMax = 8

// servedWith is servedAt for pages that must match a pattern. It returns how many requests were
// sent before do ended.
//
// A host that can't answer so many gets fewer. Without that limit, waiting requests would take
// the processors from those that are being answered, and from all other labs.
func (s *shop) servedWith(machine string, want *regexp.Regexp, do func()) (during int) {
	s.Helper()
	customer := s.customer()
	ctx, cancel := context.WithCancel(s.Context())
	var (
		asked   int
		failed  []string
		guard   sync.Mutex
		waiting sync.WaitGroup
		ended   = make(chan struct{})
		slots   = make(chan struct{}, unansweredMax)
	)
	go func() {
		defer close(ended)
		tick := time.NewTicker(time.Second / 100)
		defer tick.Stop()
		for ; ctx.Err() == nil || asked < 100; asked++ {
			<-tick.C
			slots <- struct{}{}
			if ctx.Err() == nil {
				during++
			}
			waiting.Go(func() {
				defer func() { <-slots }()
				page, err := s.get(customer, machine)
				if err == nil && !want.MatchString(page) {
					err = fmt.Errorf("the page %q does not match %s", page, want)
				}
				if err != nil {
					guard.Lock()
					defer guard.Unlock()
					failed = append(failed, time.Now().Format("15:04:05.000 ")+err.Error())
				}
			})
		}
	}()
	begun := time.Now()
	do()
	cancel()
	<-ended
	waiting.Wait()
	s.Logf("%d requests in %v, %d failed", asked, time.Since(begun).Round(time.Second/10), len(failed))
	if len(failed) > 0 {
		s.Errorf("%d of %d requests failed:\n%s", len(failed), asked, strings.Join(failed[:min(len(failed), 10)], "\n"))
	}
	return during
}

// proxySteps leave only HAProxy and its libraries in an image: four machines pull it, and all of
// Debian would take them a minute of processor time. Package images tries such large images.
const proxySteps = `packages haproxy
mkdir -p /only/usr/local/etc/haproxy
cp -L --parents /etc/passwd /etc/group /usr/sbin/haproxy $(ldd /usr/sbin/haproxy | grep -o '/[^ ]*') /lib/*/libgcc_s.so.1 /only`

// pushProxy makes an image of HAProxy that is started as the official one is.
func pushProxy(c *cluster.Cluster) {
	c.Helper()
	testimages.Push(c, popularimages.Recipe{
		Name: "haproxy", Steps: proxySteps, Only: "/only",
		Config: v1.Config{User: "haproxy", StopSignal: "SIGUSR1", Cmd: []string{"haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"}},
	})
}
