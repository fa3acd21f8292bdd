package web

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/webclient"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestWebForATeam publishes the page, and uses it as a browser would.
func TestWebForATeam(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "web-team", Machines: 4})
	dir := console.Unpack(c, pageFiles)
	c.In(dir, "apply", "--yes", "till")
	console.Shell(c, dir, "sed -i s/VERSION=1/VERSION=2/ till/till.container")
	c.In(dir, "apply", "--yes", "till")
	c.Ctl("start", c.File("other.service", "[Service]\nExecStart=/bin/sleep infinity\n"))
	c.Ctl("machine", "demote", "m3")
	c.Refused(1, []string{"ingress enable"}, "web", "--route", "cluster.example.org")
	c.Ctl("ingress", "enable")
	c.Refused(2, []string{"host name"}, "web", "--route", webclient.TeamOrigin)
	c.Ctl("web", "--no-open", "--route", "cluster.example.org")
	c.Ctl("machine", "promote", "m3")
	c.Ctl("machine", "demote", "m4")
	c.Eventually("it follows the control machines", cluster.Failover, func() (string, bool) {
		// Both commands fail during an election.
		routes := c.Try("routes")
		units := c.Try("list-units", "clusterd-web")
		seen := routes.Stdout + units.Stdout
		answered := routes.Code == 0 && units.Code == 0
		return fmt.Sprint(routes, units), answered && strings.Contains(seen, "3/3") && !strings.Contains(seen, "10.77.0.14")
	})
	visitor := website.Visit(c, "10.77.0.14", true)
	c.Eventually("the ingress has it", cluster.Soon, func() (string, bool) {
		_, err := visitor.Request("GET", webclient.TeamOrigin)
		return fmt.Sprint(err), err == nil
	})
	admin := webclient.Teammate{Visitor: visitor}.LogIn()
	for _, step := range []struct {
		name string
		do   func(webclient.Teammate)
	}{
		{"strangers", refusesStrangers},
		{"views and actions", teammateActs},
		{"in a browser", browses},
		{"a viewer", teammateLimitsViewer},
		{"a deployer", teammateLimitsDeployer},
		{"an upgrade", outlivesUpgrade},
		{"a power cut", outlivesPowerCut},
		{"unpublished", unpublishes},
	} {
		t.Run(step.name, func(t *testing.T) {
			admin.Cluster = cluster.New(t, c.Lab)
			step.do(admin)
		})
	}
}

// carriesOut asks for an action, and wants its command's exit code.
func carriesOut(m webclient.Teammate, action string, exit int) {
	m.Helper()
	if events := m.Posts("/do/"+action, http.StatusOK); exitCodeIn(m.Visitor.Cluster, events) != exit {
		m.Fatalf("%s: want the exit code %d: %s", action, exit, events)
	}
}

func refusesStrangers(m webclient.Teammate) {
	m.Posts("/do/stop/other.service", http.StatusForbidden, "Origin", "https://shop.example.org")
	m.Posts("/do/stop/other.service", http.StatusForbidden, "Host", "cluster.example.org:444")
	for _, m.Token = range []string{"", "unknown"} {
		m.Posts("/do/stop/other.service", http.StatusForbidden)
		m.Sees("/", "not logged in")
	}
	if said, code := m.On("m4", "clusterctl", "web"); code != 5 || !strings.Contains(said, "needs an operator's certificate") {
		m.Errorf("on an ordinary machine, web exits with %d: %s", code, said)
	}
}

func teammateActs(m webclient.Teammate) {
	for path, text := range map[string]string{"/": "root · operator", "/units": "other",
		"/units/till.service": "VERSION=2", "/machines/m2": "clusterd-web",
		"/apps/till": "Release 1", "/apps/till/releases/2": "VERSION=1", "/what-if": "m2"} {
		m.Sees(path, text)
	}
	for _, action := range [][2]string{{"restart/other.service", "started again"},
		{"stop/other.service", "would be stopped"}, {"start/other.service", "would be launched"},
		{"drain/m2", "would move"}, {"restore/m2", "would"},
		{"rollback/till.service", "VERSION=1"}, {"rollback-set/till?to=2", "VERSION=2"}} {
		m.Sees("/do/"+action[0], action[1])
		carriesOut(m, action[0], 0)
	}
	m.Sees("/apps/till/releases/3", "good")
}

func teammateLimitsViewer(m webclient.Teammate) {
	vera := m.LogIn(webclient.As(m.Visitor.Cluster, "vera", "viewer")...)
	carriesOut(vera, "stop/till.service", 5)
	carriesOut(vera, "drain/m2", 5)
	first, rest := vera.View("/units/till.service")
	m.Ctl("operator", "revoke", "vera")
	defer time.AfterFunc(cluster.Soon, func() { rest.Close() }).Stop()
	if last, err := io.ReadAll(rest); !strings.Contains(first, "vera · viewer") || !strings.Contains(string(last), "event: ended") {
		m.Errorf("the view of a revoked viewer: %s%s, %v", first, last, err)
	}
	vera.Sees("/", "was revoked")
}

func teammateLimitsDeployer(m webclient.Teammate) {
	flags := webclient.As(m.Visitor.Cluster, "ci", "deployer", "--set", "till")
	ci := m.LogIn(flags...)
	ci.Sees("/units/other.service", "Not found")
	ci.Sees("/machines/m1", "Not allowed")
	carriesOut(ci, "stop/other.service", 4)
	carriesOut(ci, "restart/till.service", 0)
	if who := m.Ctl("list-unit-files", "--output=json", "till"); !strings.Contains(who, `"ci"`) {
		m.Errorf("the restart is not the deployer's: %s", who)
	}
	m.Refused(5, []string{"requires role operator"}, append(flags, "web", "--route", "ci.example.org")...)
}

// outlivesUpgrade runs the package's script. Without a PREFIX that has clusterd, it leaves the
// per-machine services alone.
func outlivesUpgrade(m webclient.Teammate) {
	process := func() string { return m.Must("m2", "systemctl", "show", "--value", "-p", "MainPID", "clusterd-web") }
	running := func(not string) {
		m.Eventually("a new server runs on m2", cluster.Failover, func() (string, bool) {
			pid := process()
			routes := m.Try("routes").Stdout
			return pid + routes, pid != "0" && pid != not && strings.Contains(routes, "3/3")
		})
	}
	running("")
	before := process()
	m.Bring("m2", "installed.sh", "cmd/package/installed.sh")
	m.Must("m2", "sh", "-c", "rm -f "+packaging.RestartPolicy+" && PREFIX=/none sh /root/installed.sh")
	running(before)
	m.Sees("/", "root · operator")
}

func outlivesPowerCut(m webclient.Teammate) {
	if err := m.Lab.Kill("m3"); err != nil {
		m.Fatal(err)
	}
	m.Eventually("the ingress has left m3 out", cluster.Failover, func() (string, bool) {
		r := m.Try("routes") // it fails during an election
		return r.String(), r.Code == 0 && strings.Contains(r.Stdout, " 2/")
	})
	m.Sees("/machines/m3", "dead")
	carriesOut(m.LogIn(), "restart/other.service", 0)
}

func unpublishes(m webclient.Teammate) {
	m.Ctl("web", "--unpublish")
	m.Refused(4, []string{"not published"}, "web", "--unpublish")
	if link, _ := webclient.ServePage(m.Visitor.Cluster); !strings.HasPrefix(link, "http://127.0.0.1:") {
		m.Errorf("the link is still %s", link)
	}
}
