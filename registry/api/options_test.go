package api

import (
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// serveAs starts a server that behaves as its name says, and reports the calls that it gets.
func serveAs(t *testing.T, name string, called func()) string {
	path := filepath.Join(t.TempDir(), name)
	if name == "dead" {
		return "unix://" + path
	}
	l, err := net.Listen("unix", path)
	must(t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(HeaderRelease, strconv.Itoa(ReleaseNumber))
		isProbe := strings.HasSuffix(r.URL.Path, "/version")
		if !isProbe {
			called()
		}
		switch {
		case name == "resets", name == "crashes" && !isProbe:
			panic(http.ErrAbortHandler)
		case name == "foreign":
			fmt.Fprint(w, `{"cluster": "theirs"}`)
		case name == "refuses" && !isProbe:
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, `{"error": {"message": "not allowed", "exit": 5}}`)
		default:
			fmt.Fprintf(w, `{"cluster": "ours", "machine": %q}`, name)
		}
	})}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return "unix://" + path
}

func TestWhereAChangeGoes(t *testing.T) {
	for _, c := range []struct {
		servers, gotIt, answered string
		exit, lines              int
	}{
		{"dead well", "well", "well", 0, 0},
		{"resets well", "well", "well", 0, 0},
		{"foreign well", "well", "well", 0, 0},
		{"foreign", "", "", ExitRefused, 1},
		{"dead foreign", "", "", ExitNoAnswer, 2},
		{"crashes well", "crashes", "", ExitNoAnswer, 1},
		{"dead refuses well", "refuses", "refuses", ExitRefused, 1},
	} {
		var mu sync.Mutex
		var endpoints []string
		gotIt, answered, lines := "", "", 0
		for _, name := range strings.Fields(c.servers) {
			endpoints = append(endpoints, serveAs(t, name, func() {
				mu.Lock()
				defer mu.Unlock()
				gotIt += name
			}))
		}
		client, err := DialWith(strings.Join(endpoints, ","), Options{Cluster: "ours",
			Answered: func(_ string, server Version) { answered += string(server.Machine) }})
		must(t, err)
		if _, err = client.Apply(t.Context(), Apply{}); err != nil {
			lines = 1 + strings.Count(err.Error(), "\n")
		}
		mu.Lock()
		if got, want := fmt.Sprintln(gotIt, answered, ExitCode(err), lines), fmt.Sprintln(c.gotIt, c.answered, c.exit, c.lines); got != want {
			t.Errorf("%s: got %q, want %q: %v", c.servers, got, want, err)
		}
		mu.Unlock()
		client.Close()
	}
}
