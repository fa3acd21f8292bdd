package pull

import (
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"

	"github.com/clusterd/clusterd/agent/image"
)

func TestIsPublicUsesNoLoginAndNoCache(t *testing.T) {
	f := newFixture(t)
	public := f.push("library/app:1", makeImage(t, image.Here().Architecture, "public")).String()
	private := f.push("library/bank:1", makeImage(t, image.Here().Architecture, "private")).String()
	f.set(nil, func(w http.ResponseWriter, r *http.Request) bool {
		switch user, _, _ := r.BasicAuth(); {
		case strings.Contains(r.URL.Path, "/limited/"):
			w.Header().Set("Retry-After", "3600")
			w.WriteHeader(http.StatusTooManyRequests)
		case strings.Contains(r.URL.Path, "/agrees/"):
			w.Header().Set("Docker-Content-Digest", private)
		case user == "" && (r.URL.Path == "/v2/" || strings.Contains(r.URL.Path, "/bank/")):
			w.Header().Set("WWW-Authenticate", `Basic realm="here"`)
			w.WriteHeader(http.StatusUnauthorized)
		default:
			return false
		}
		return true
	})
	registries, err := image.ParseRegistries("registries.conf", []byte(f.conf))
	must(t, err)
	login := singleKeychain{&authn.Basic{Username: "me", Password: "secret"}}
	p := New(Config{Store: f.store, Registries: registries, Keychain: login})
	defer p.Close()
	_, _, err = p.Pull(t.Context(), "bank:1")
	must(t, err)
	own := f.host() + "/library/"
	for name, want := range map[string]string{
		"app:1": "public", "app@" + public: "public", own + "app@" + public: "public",
		"app:typo": "private", "bank:1": "private", "bank@" + private: "private",
		"app@" + private: "private", own + "app@" + private: "private", own + "agrees@" + private: "private",
		"limited:1": "not known",
	} {
		got := "private"
		isPublic, err := p.IsPublic(t.Context(), name)
		if err != nil {
			got = "not known"
		} else if isPublic {
			got = "public"
		}
		if got != want {
			t.Errorf("%s is %s (%v), want %s", name, got, err, want)
		}
	}
}
