package pull

import (
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
)

// TestRegistriesWithoutHead: what such a registry answers to HEAD says nothing of the
// image. That an image is up to date is seen anyway.
func TestRegistriesWithoutHead(t *testing.T) {
	m := newMade(t)
	_, _, index := m.build(t, tamper{})
	honest := m.answer(index)
	for _, code := range []int{400, 401, 403, 404, 405, 429, 500, 501, 502, 503} {
		t.Run(strconv.Itoa(code), func(t *testing.T) {
			f := newFixture(t)
			f.serve(func(w http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodHead {
					w.WriteHeader(code)
					return true
				}
				return honest(w, r)
			})
			for _, wantFresh := range []bool{true, false} {
				img, fresh, err := f.pull("made")
				if err != nil || img.Digest != index || fresh != wantFresh {
					t.Fatalf("got %+v, fresh %v, %v; want %s, fresh %v", img, fresh, err, index, wantFresh)
				}
			}
			if _, _, err := f.pull("made:missing"); !errors.Is(err, ErrNoSuchImage) {
				t.Errorf("a tag that isn't there: %v", err)
			}
		})
	}
}

// TestManifestsByAnyType: a manifest says itself what it is, whatever it is delivered as.
func TestManifestsByAnyType(t *testing.T) {
	for _, kind := range []string{"application/json", "text/plain", "text/plain; charset=utf-8", "application/octet-stream"} {
		m := newMade(t)
		_, manifest, index := m.build(t, tamper{})
		m.types[manifest], m.types[index] = kind, kind
		f := newFixture(t)
		f.serve(m.answer(index))
		if img, _, err := f.pull("made"); err != nil || img.Digest != index {
			t.Errorf("%s: got %+v, %v; want %s", kind, img, err, index)
		}
	}
}

// TestPassingFaults: one bad answer, wherever it comes, doesn't end a pull.
func TestPassingFaults(t *testing.T) {
	m := newMade(t)
	config, manifest, index := m.build(t, tamper{})
	honest := m.answer(index)
	points := map[string]func(r *http.Request) bool{
		"greeting":      func(r *http.Request) bool { return r.URL.Path == "/v2/" },
		"token":         func(r *http.Request) bool { return r.URL.Path == "/token" },
		"tag":           func(r *http.Request) bool { return r.Method == http.MethodHead },
		"list":          func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, index.String()) },
		"manifest":      func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, manifest.String()) },
		"configuration": func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, config.String()) },
		"layer":         func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, m.layers[0].String()) },
	}
	faults := map[string]http.HandlerFunc{
		"429": status(429), "500": status(500), "502": status(502), "503": status(503), "504": status(504),
		"reset": hijack(t, ""), "half an answer": hijack(t, "HTTP/1.1 200 OK\r\nContent-Length: 2000\r\n\r\n"),
	}
	for point, is := range points {
		for fault, answer := range faults {
			if fault == "half an answer" && (point == "tag" || point == "greeting") {
				continue // their header says it all
			}
			t.Run(fault+" at "+point, func(t *testing.T) {
				t.Parallel()
				f := newFixture(t)
				f.login = &authn.Basic{Username: "me", Password: "secret"}
				var faulty atomic.Bool
				f.serve(func(w http.ResponseWriter, r *http.Request) bool {
					switch {
					case is(r) && !faulty.Swap(true):
						answer(w, r)
					case r.URL.Path == "/token":
						_, _ = io.WriteString(w, `{"token":"good"}`)
					case r.Header.Get("Authorization") != "Bearer good":
						status(401, "WWW-Authenticate", `Bearer realm="https://`+r.Host+`/token",service="s"`)(w, r)
					default:
						return honest(w, r)
					}
					return true
				})
				if img, _, err := f.pull("made"); err != nil || img.Digest != index || !faulty.Load() {
					t.Errorf("got %+v, %v; want %s after a fault", img, err, index)
				}
			})
		}
	}
}

// TestLastingFaultsEnd: a registry that stays broken is asked a few times only, and
// one that can't be reached once, as there may be a mirror.
func TestLastingFaultsEnd(t *testing.T) {
	f := newFixture(t)
	var asked atomic.Int32
	f.serve(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/v2/" {
			return false
		}
		asked.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
		return true
	})
	if _, _, err := f.pull("made"); err == nil || !strings.Contains(err.Error(), "503") || asked.Load() != attemptsMax {
		t.Errorf("asked %d times: %v; want %d times, and 503", asked.Load(), err, attemptsMax)
	}
}
