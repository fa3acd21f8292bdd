package diagnosis

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// Inbox is a server in the lab's network that stands for all receivers, one for each path.
type Inbox struct {
	URL string

	Mu   sync.Mutex
	Got  map[string][]string
	Down string // this receiver answers with an error
}

// InboxToken is the secret part of an inbox's URL.
const InboxToken = "hunter2-token"

// NewInbox serves an inbox until the test ends.
func NewInbox(c *cluster.Cluster) *Inbox {
	listener, err := c.Lab.Listen()
	if err != nil {
		c.Fatal(err)
	}
	in := &Inbox{URL: "http://" + listener.Addr().String() + "/" + InboxToken + "/", Got: map[string][]string{}}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var m struct{ Title, Text string }
		_ = json.NewDecoder(r.Body).Decode(&m) // a ping has no body
		in.Mu.Lock()
		defer in.Mu.Unlock()
		if name := filepath.Base(r.URL.Path); name == in.Down {
			http.Error(w, "no "+r.URL.Path, http.StatusServiceUnavailable)
		} else {
			in.Got[name] = append(in.Got[name], m.Title+"\n"+m.Text)
		}
	})}
	go server.Serve(listener)
	c.Cleanup(func() { server.Close() })
	return in
}

// With waits for a message that has a text, and returns all of these.
func (in *Inbox) With(c *cluster.Cluster, name, text string) (found []string) {
	c.Helper()
	c.Eventually(name+" is told: "+text, 3*time.Minute, func() (string, bool) {
		in.Mu.Lock()
		defer in.Mu.Unlock()
		for _, m := range in.Got[name] {
			if strings.Contains(m, text) {
				found = append(found, m)
			}
		}
		return strings.Join(in.Got[name], "\n---\n"), len(found) > 0
	})
	return found
}
