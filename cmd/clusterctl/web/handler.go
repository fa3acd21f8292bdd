package web

import (
	"context"
	"embed"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/clusterd/clusterd/registry/api"
)

//go:embed static templates
var files embed.FS

// Sessions knows who is logged in. Its refusals have api.ExitRefused.
type Sessions interface {
	// Redeem spends a one-time code.
	Redeem(ctx context.Context, code string) (token string, err error)
	// Client returns a client with the session's rights. The caller does not close it.
	Client(token string) (*api.Client, error)
	// End logs out.
	End(ctx context.Context, token string) error
}

// Run runs a command line of clusterctl with a client, and writes its results and notes to out.
// The error has the command's exit code.
type Run func(ctx context.Context, client *api.Client, args []string, out io.Writer) error

// Config is what a page needs.
type Config struct {
	Origin   string // where browsers find it, such as https://cluster.example.org
	Sessions Sessions
	Run      Run
}

// Link is the address that logs in with a one-time code. Browsers send no fragment to a server.
func Link(origin, code string) string { return origin + "/#" + code }

const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

type site struct {
	Config
	streams atomic.Int32 // that are open
}

// Handler serves the page.
func Handler(c Config) http.Handler {
	s, mux := &site{Config: c}, http.NewServeMux()
	mux.Handle("GET /static/{file}", http.FileServerFS(files))
	mux.HandleFunc("POST /session", s.logIn)
	mux.HandleFunc("DELETE /session", func(w http.ResponseWriter, r *http.Request) {
		reply(w, answer{}, s.Sessions.End(r.Context(), tokenOf(r)))
	})
	mux.HandleFunc("POST /do/{action}/{target}", s.act)
	for pattern, open := range map[string]opener{
		"/{$}": openOverview, "/units": openUnits, "/units/{unit}": openUnit, "/machines/{machine}": openMachine, "/what-if": openWhatIf,
		"/apps/{set}": openApp, "/apps/{set}/releases/{release}": openRelease, "/do/{action}/{target}": openPlan, "/": openUnknown,
		"/apps/{set}/journal": openAppJournal, "/events": openEvents, "/sites/{site}": openSite,
	} {
		mux.HandleFunc("GET "+pattern, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Accept") == mediaEvents {
				s.stream(w, r, open)
			} else {
				http.ServeFileFS(w, r, files, "templates/frame.html")
			}
		})
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range map[string]string{"Content-Security-Policy": policy, "X-Content-Type-Options": "nosniff", "Referrer-Policy": "same-origin",
			"Cross-Origin-Opener-Policy": "same-origin", "Cross-Origin-Resource-Policy": "same-origin", "Cache-Control": "no-store"} {
			w.Header().Set(name, value)
		}
		if s.isForeign(r) {
			http.Error(w, "refused: this page answers only at "+s.Origin+", and only to itself", http.StatusForbidden)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// isForeign says whether a request is for another host, as after DNS rebinding, or comes from another
// page. A link from elsewhere may be followed: it gets only the empty frame.
func (s *site) isForeign(r *http.Request) bool {
	own, _ := url.Parse(s.Origin)
	origin, from := r.Header.Get("Origin"), r.Header.Get("Sec-Fetch-Site")
	isLink := r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Mode") == "navigate"
	return own == nil || !strings.EqualFold(r.Host, own.Host) || origin != "" && origin != s.Origin || strings.HasSuffix(from, "-site") && !isLink
}

func tokenOf(r *http.Request) string {
	return strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
}

func (s *site) logIn(w http.ResponseWriter, r *http.Request) {
	token, err := s.Sessions.Redeem(r.Context(), tokenOf(r))
	reply(w, answer{Token: token}, err)
}

// answer is that of a request which changes something.
type answer struct {
	Token string `json:"token,omitempty"`
	Text  string `json:"text,omitempty"`
}

func reply(w http.ResponseWriter, a answer, err error) {
	w.Header().Set("Content-Type", api.MediaJSON)
	if err != nil {
		a = answer{Text: err.Error()}
		w.WriteHeader(statusOf(err))
	}
	_ = json.NewEncoder(w).Encode(a) // the browser is gone then
}

func statusOf(err error) int {
	switch api.ExitCode(err) {
	case api.ExitRefused:
		return http.StatusForbidden
	case api.ExitNoAnswer:
		return http.StatusServiceUnavailable
	}
	return http.StatusBadRequest
}
