package webclient

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/website"
)

// TeamOrigin is where tests publish the web page.
const TeamOrigin = "https://cluster.example.org"

// Teammate is a browser of the published page. It asks the ingress of the one ordinary machine.
type Teammate struct {
	website.Visitor
	Token string
}

// Ask returns an answer whose body is closed at the end of the test.
func (m Teammate) Ask(method, path string, headers ...string) *http.Response {
	m.Helper()
	r, err := http.NewRequestWithContext(m.Context(), method, TeamOrigin+path, nil)
	if err != nil {
		m.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+m.Token)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Host = r.Header.Get("Host")
	var answer *http.Response
	m.Eventually("a control machine answers", cluster.Failover, func() (string, bool) { // one may just have got or lost that role
		if answer, err = m.Client.Do(r); err != nil {
			m.Fatal(err)
		}
		body := answer.Body
		m.Cleanup(func() { body.Close() })
		return answer.Status, answer.StatusCode != http.StatusServiceUnavailable
	})
	return answer
}

// Posts sends a POST request that must get a status, and returns the body of the response.
func (m Teammate) Posts(path string, status int, headers ...string) string {
	m.Helper()
	answer := m.Ask("POST", path, headers...)
	body, err := io.ReadAll(answer.Body)
	if answer.StatusCode != status || err != nil {
		m.Fatalf("POST %s %v: %s %s, %v; want %d", path, headers, answer.Status, body, err, status)
	}
	return string(body)
}

// LogIn uses a link of clusterctl with these flags, twice.
func (m Teammate) LogIn(flags ...string) Teammate {
	m.Helper()
	link := strings.TrimSpace(m.Ctl(append([]string{"web", "--no-open"}, flags...)...))
	m.Token = strings.TrimPrefix(link, TeamOrigin+"/#")
	var begun struct{ Token string }
	m.Eventually("a session", cluster.Soon, func() (string, bool) { // a machine whose role changes says to try again
		answer := m.Ask("POST", "/session")
		return answer.Status, answer.StatusCode == http.StatusOK && json.NewDecoder(answer.Body).Decode(&begun) == nil
	})
	m.Posts("/session", http.StatusForbidden)
	m.Token = begun.Token
	return m
}

// View returns the first drawing of a view, or the refusal, and the rest of the stream.
func (m Teammate) View(path string) (first string, rest io.ReadCloser) {
	m.Helper()
	body := m.Ask("GET", path, "Accept", "text/event-stream").Body
	lines := bufio.NewReader(body)
	event, _ := lines.ReadString('\n') // what is missing shows in the text
	data, _ := lines.ReadString('\n')
	return event + data, struct {
		io.Reader
		io.Closer
	}{lines, body}
}

// Sees waits until a view has a text.
func (m Teammate) Sees(path, text string) {
	m.Helper()
	m.Eventually(path+" shows "+text, cluster.Failover, func() (string, bool) {
		seen, rest := m.View(path)
		rest.Close()
		return seen, strings.Contains(seen, text) && !strings.Contains(seen, "refused to a session")
	})
}
