package functional

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

const teamOrigin = "https://cluster.example.org"

// teammate is a browser of the published page. It asks the ingress of the one ordinary machine.
type teammate struct {
	visitor
	token string
}

// TestWebForATeam publishes the page, and uses it as a browser would.
func TestWebForATeam(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "web-team", Machines: 4})
	dir := c.unpack(pageFiles)
	c.in(dir, "apply", "--yes", "till")
	c.shell(dir, "sed -i s/VERSION=1/VERSION=2/ till/till.container")
	c.in(dir, "apply", "--yes", "till")
	c.ctl("start", c.file("other.service", "[Service]\nExecStart=/bin/sleep infinity\n"))
	c.ctl("machine", "demote", "m3")
	c.refused(1, []string{"ingress enable"}, "web", "--route", "cluster.example.org")
	c.ctl("ingress", "enable")
	c.refused(2, []string{"host name"}, "web", "--route", teamOrigin)
	c.ctl("web", "--no-open", "--route", "cluster.example.org")
	c.ctl("machine", "promote", "m3")
	c.ctl("machine", "demote", "m4")
	c.eventually("it follows the control machines", failover, func() (string, bool) {
		routes, units := c.try("routes"), c.try("list-units", "clusterd-web") // they fail during an election
		seen, answered := routes.stdout+units.stdout, routes.code == 0 && units.code == 0
		return fmt.Sprint(routes, units), answered && strings.Contains(seen, "3/3") && !strings.Contains(seen, "10.77.0.14")
	})
	visitor := c.visit("10.77.0.14", true)
	c.eventually("the ingress has it", soon, func() (string, bool) {
		_, err := visitor.request("GET", teamOrigin)
		return fmt.Sprint(err), err == nil
	})
	admin := teammate{visitor: visitor}.logIn()
	for _, step := range []struct {
		name string
		do   func(teammate)
	}{
		{"strangers", teammate.refusesStrangers},
		{"views and actions", teammate.acts},
		{"in a browser", teammate.browses},
		{"a viewer", teammate.limitsViewer},
		{"a deployer", teammate.limitsDeployer},
		{"an upgrade", teammate.outlivesUpgrade},
		{"a power cut", teammate.outlivesPowerCut},
		{"unpublished", teammate.unpublishes},
	} {
		t.Run(step.name, func(t *testing.T) {
			admin.cluster = newCluster(t, c.lab)
			step.do(admin)
		})
	}
}

// ask returns an answer whose body is closed at the end of the test.
func (m teammate) ask(method, path string, headers ...string) *http.Response {
	m.Helper()
	r, err := http.NewRequestWithContext(m.Context(), method, teamOrigin+path, nil)
	if err != nil {
		m.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+m.token)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Host = r.Header.Get("Host")
	var answer *http.Response
	m.eventually("a control machine answers", failover, func() (string, bool) { // one may just have got or lost that role
		if answer, err = m.client.Do(r); err != nil {
			m.Fatal(err)
		}
		body := answer.Body
		m.Cleanup(func() { body.Close() })
		return answer.Status, answer.StatusCode != http.StatusServiceUnavailable
	})
	return answer
}

func (m teammate) posts(path string, status int, headers ...string) string {
	m.Helper()
	answer := m.ask("POST", path, headers...)
	body, err := io.ReadAll(answer.Body)
	if answer.StatusCode != status || err != nil {
		m.Fatalf("POST %s %v: %s %s, %v; want %d", path, headers, answer.Status, body, err, status)
	}
	return string(body)
}

// carriesOut asks for an action, and wants its command's exit code.
func (m teammate) carriesOut(action string, exit int) {
	m.Helper()
	if events := m.posts("/do/"+action, http.StatusOK); m.exitCodeIn(events) != exit {
		m.Fatalf("%s: want the exit code %d: %s", action, exit, events)
	}
}

// logIn uses a link of clusterctl with these flags, twice.
func (m teammate) logIn(flags ...string) teammate {
	m.Helper()
	link := strings.TrimSpace(m.ctl(append([]string{"web", "--no-open"}, flags...)...))
	m.token = strings.TrimPrefix(link, teamOrigin+"/#")
	var begun struct{ Token string }
	m.eventually("a session", soon, func() (string, bool) { // a machine whose role changes says to try again
		answer := m.ask("POST", "/session")
		return answer.Status, answer.StatusCode == http.StatusOK && json.NewDecoder(answer.Body).Decode(&begun) == nil
	})
	m.posts("/session", http.StatusForbidden)
	m.token = begun.Token
	return m
}

// view returns the first drawing of a view, or the refusal, and the rest of the stream.
func (m teammate) view(path string) (first string, rest io.ReadCloser) {
	m.Helper()
	body := m.ask("GET", path, "Accept", "text/event-stream").Body
	lines := bufio.NewReader(body)
	event, _ := lines.ReadString('\n') // what is missing shows in the text
	data, _ := lines.ReadString('\n')
	return event + data, struct {
		io.Reader
		io.Closer
	}{lines, body}
}

func (m teammate) sees(path, text string) {
	m.Helper()
	m.eventually(path+" shows "+text, failover, func() (string, bool) {
		seen, rest := m.view(path)
		rest.Close()
		return seen, strings.Contains(seen, text) && !strings.Contains(seen, "refused to a session")
	})
}

func (m teammate) refusesStrangers() {
	m.posts("/do/stop/other.service", http.StatusForbidden, "Origin", "https://shop.example.org")
	m.posts("/do/stop/other.service", http.StatusForbidden, "Host", "cluster.example.org:444")
	for _, m.token = range []string{"", "unknown"} {
		m.posts("/do/stop/other.service", http.StatusForbidden)
		m.sees("/", "not logged in")
	}
	if said, code := m.on("m4", "clusterctl", "web"); code != 5 || !strings.Contains(said, "needs an operator's certificate") {
		m.Errorf("on an ordinary machine, web exits with %d: %s", code, said)
	}
}

func (m teammate) acts() {
	for path, text := range map[string]string{"/": "root · operator", "/units": "other", "/units/till.service": "VERSION=2", "/machines/m2": "clusterd-web",
		"/apps/till": "Release 1", "/apps/till/releases/2": "VERSION=1", "/what-if": "m2"} {
		m.sees(path, text)
	}
	for _, action := range [][2]string{{"restart/other.service", "started again"}, {"stop/other.service", "would be stopped"}, {"start/other.service", "would be launched"},
		{"drain/m2", "would move"}, {"restore/m2", "would"},
		{"rollback/till.service", "VERSION=1"}, {"rollback-set/till?to=2", "VERSION=2"}} {
		m.sees("/do/"+action[0], action[1])
		m.carriesOut(action[0], 0)
	}
	m.sees("/apps/till/releases/3", "good")
}

func (m teammate) limitsViewer() {
	vera := m.logIn(m.as("vera", "viewer")...)
	vera.carriesOut("stop/till.service", 5)
	vera.carriesOut("drain/m2", 5)
	first, rest := vera.view("/units/till.service")
	m.ctl("operator", "revoke", "vera")
	defer time.AfterFunc(soon, func() { rest.Close() }).Stop()
	if last, err := io.ReadAll(rest); !strings.Contains(first, "vera · viewer") || !strings.Contains(string(last), "event: ended") {
		m.Errorf("the view of a revoked viewer: %s%s, %v", first, last, err)
	}
	vera.sees("/", "was revoked")
}

func (m teammate) limitsDeployer() {
	flags := m.as("ci", "deployer", "--set", "till")
	ci := m.logIn(flags...)
	ci.sees("/units/other.service", "Not found")
	ci.sees("/machines/m1", "Not allowed")
	ci.carriesOut("stop/other.service", 4)
	ci.carriesOut("restart/till.service", 0)
	if who := m.ctl("list-unit-files", "--output=json", "till"); !strings.Contains(who, `"ci"`) {
		m.Errorf("the restart is not the deployer's: %s", who)
	}
	m.refused(5, []string{"requires role operator"}, append(flags, "web", "--route", "ci.example.org")...)
}

// outlivesUpgrade runs the package's script. Without a PREFIX that has clusterd, it leaves the
// per-machine services alone.
func (m teammate) outlivesUpgrade() {
	process := func() string { return m.must("m2", "systemctl", "show", "--value", "-p", "MainPID", "clusterd-web") }
	running := func(not string) {
		m.eventually("a new server runs on m2", failover, func() (string, bool) {
			pid, routes := process(), m.try("routes").stdout
			return pid + routes, pid != "0" && pid != not && strings.Contains(routes, "3/3")
		})
	}
	running("")
	before := process()
	m.bring("m2", "installed.sh", "../cmd/package/installed.sh")
	m.must("m2", "sh", "-c", "rm -f "+restartPolicy+" && PREFIX=/none sh /root/installed.sh")
	running(before)
	m.sees("/", "root · operator")
}

func (m teammate) outlivesPowerCut() {
	if err := m.lab.Kill("m3"); err != nil {
		m.Fatal(err)
	}
	m.eventually("the ingress has left m3 out", failover, func() (string, bool) {
		r := m.try("routes") // it fails during an election
		return r.String(), r.code == 0 && strings.Contains(r.stdout, " 2/")
	})
	m.sees("/machines/m3", "dead")
	m.logIn().carriesOut("restart/other.service", 0)
}

func (m teammate) unpublishes() {
	m.ctl("web", "--unpublish")
	m.refused(4, []string{"not published"}, "web", "--unpublish")
	if link, _ := m.servePage(); !strings.HasPrefix(link, "http://127.0.0.1:") {
		m.Errorf("the link is still %s", link)
	}
}
