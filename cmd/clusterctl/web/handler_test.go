package web

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

const origin = "http://127.0.0.1:8080"

// rig is a page whose commands are recorded instead of run.
type rig struct {
	http.Handler
	code string
	ran  []string
}

func newRig() *rig {
	sessions, code := NewLocal(nil)
	r := &rig{code: code}
	r.Handler = Handler(Config{Origin: origin, Sessions: sessions, Run: func(_ context.Context, _ *api.Client, args []string, _ io.Writer) error {
		r.ran = args
		return nil
	}})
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
	r := newRig()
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
	r := newRig()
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
	r.ask("DELETE", origin+"/session", session...)
	refused("after the logout", session...)
}

func TestAddressBecomesNoFlagOrPattern(t *testing.T) {
	r := newRig()
	session := r.logIn(t)
	for path, want := range map[string]string{
		"restart/a@1.service":          "restart a@1.service --no-block",
		"stop/--all.service":           "stop --no-block -- --all.service",
		"stop/*.service":               "",
		"destroy/a.service":            "",
		"rollback-set/--yes?to=3":      "rollback --set=--yes 3 --no-block",
		"rollback-set/shop?to=--force": "",
	} {
		r.ran = nil
		if got := r.ask("POST", origin+"/do/"+path, session...); strings.Join(r.ran, " ") != want || (got.Code == 200) != (want != "") {
			t.Errorf("%s: status %d, ran %q, want %q", path, got.Code, r.ran, want)
		}
	}
}
