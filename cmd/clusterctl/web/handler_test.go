package web

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
)

const origin = "http://127.0.0.1:8080"

// rig is a page whose commands are recorded instead of run.
type rig struct {
	http.Handler
	code      string
	ran       []string
	result    error // of each command
	loggedOut bool
}

// dialFake returns a client of a cluster that answers with a function.
func dialFake(t *testing.T, answer http.HandlerFunc) *api.Client {
	socket := filepath.Join(t.TempDir(), "api")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", api.MediaJSON)
		answer(w, r)
	}))
	client, err := api.Dial("unix://"+socket, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

func newRig(t *testing.T) *rig {
	r := &rig{}
	client := dialFake(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"role": "operator"}`) })
	sessions, code := NewLocal(client, func() { r.loggedOut = true })
	r.code = code
	run := func(_ context.Context, _ *api.Client, args []string, out io.Writer) error {
		r.ran = args
		io.WriteString(out, "its output\n")
		return r.result
	}
	r.Handler = Handler(Config{Origin: origin, Sessions: sessions, Run: run})
	return r
}

// ask makes a request; headers are names and values in turn.
func (r *rig) ask(method, url string, headers ...string) *httptest.ResponseRecorder {
	request, w := httptest.NewRequest(method, url, nil), httptest.NewRecorder()
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	r.ServeHTTP(w, request)
	return w
}

// logIn returns the header of a new session.
func (r *rig) logIn(t *testing.T) []string {
	var a answer
	if err := json.NewDecoder(r.ask("POST", origin+"/session", "Authorization", "Bearer "+r.code).Body).Decode(&a); err != nil || a.Token == "" {
		t.Fatalf("no session: %v, %v", a, err)
	}
	return []string{"Authorization", "Bearer " + a.Token}
}

func TestOnlyThePageItselfIsAnswered(t *testing.T) {
	r := newRig(t)
	session := r.logIn(t)
	for name, c := range map[string]struct {
		method, url string
		headers     []string
		want        int
	}{
		"its own":               {"POST", origin + "/do/stop/a.service", []string{"Origin", origin, "Sec-Fetch-Site", "same-origin"}, 200},
		"another host":          {"GET", "http://rebound.example:8080/", nil, 403},
		"another port":          {"POST", origin + "/do/stop/a.service", []string{"Origin", "http://127.0.0.1:8081"}, 403},
		"a sandboxed frame":     {"POST", origin + "/do/stop/a.service", []string{"Origin", "null"}, 403},
		"a script of a sibling": {"GET", origin + "/static/page.js", []string{"Sec-Fetch-Site", "same-site"}, 403},
		"a link from elsewhere": {"GET", origin + "/do/stop/a.service", []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "navigate"}, 200},
	} {
		r.ran = nil
		got := r.ask(c.method, c.url, append(c.headers, session...)...)
		if got.Code != c.want || !strings.HasPrefix(got.Header().Get("Content-Security-Policy"), "default-src 'none'") || (r.ran != nil) != (name == "its own") {
			t.Errorf("%s: status %d, header %v, ran %q", name, got.Code, got.Header(), r.ran)
		}
	}
}

func TestNothingWorksWithoutTheSession(t *testing.T) {
	r := newRig(t)
	refused := func(when string, headers ...string) {
		for _, request := range [][2]string{{"POST", "/do/stop/a.service"}, {"GET", "/"}} {
			if got := r.ask(request[0], origin+request[1], append(headers, "Accept", mediaEvents)...); got.Code != 403 || r.ran != nil {
				t.Errorf("%s: %v gets %d", when, request, got.Code)
			}
		}
	}
	refused("before the login")
	refused("with the link's code", "Authorization", "Bearer "+r.code)
	session := r.logIn(t)
	for _, code := range []string{r.code, ""} {
		if got := r.ask("POST", origin+"/session", "Authorization", "Bearer "+code); got.Code != 403 {
			t.Errorf("a second login with %q gets %d", code, got.Code)
		}
	}
	refused("with another token", "Authorization", "Bearer other")
	if r.ask("DELETE", origin+"/session", "Authorization", "Bearer other"); r.loggedOut {
		t.Error("a stranger has ended the page")
	}
	if r.ask("DELETE", origin+"/session", session...); !r.loggedOut {
		t.Error("the page outlasts its only session")
	}
	refused("after the logout", session...)
}

func TestAddressBecomesNoFlagOrPattern(t *testing.T) {
	r := newRig(t)
	session := r.logIn(t)
	for path, want := range map[string]string{
		"restart/a@1.service":          "restart a@1.service",
		"stop/--all.service":           "stop -- --all.service",
		"stop/*.service":               "",
		"destroy/a.service":            "",
		"rollback-set/--yes?to=3":      "rollback --set=--yes 3",
		"rollback-set/shop?to=--force": "",
	} {
		r.ran = nil
		if got := r.ask("POST", origin+"/do/"+path, session...); strings.Join(r.ran, " ") != want || (got.Code == 200) != (want != "") {
			t.Errorf("%s: status %d, ran %q, want %q", path, got.Code, r.ran, want)
		}
	}
}

func TestActionEndsWithTheVerdictOfItsCommand(t *testing.T) {
	r := newRig(t)
	session := r.logIn(t)
	for want, result := range map[string]error{
		"Done":             nil,
		"Blocked":          cli.Failure(api.ExitUnplaced, "no machine fits"),
		"Failed":           cli.Failure(api.ExitWentBack, "it was rolled back"),
		"Result not known": cli.ExitStatus(api.ExitUnconfirmed),
	} {
		r.result = result
		views := strings.Split(r.ask("POST", origin+"/do/start/a.service", session...).Body.String(), "event: view")
		last := views[len(views)-1]
		if !strings.Contains(last, "Start a: "+want) || !strings.Contains(last, "its output") {
			t.Errorf("after %v, the last view is %s", result, last)
		}
	}
}
