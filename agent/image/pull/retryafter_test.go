package pull

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

func TestRetryAfterIsWaitedFor(t *testing.T) {
	const noon, later = "Mon, 01 Jan 2024 12:00:00 GMT", "Mon, 01 Jan 2024 12:00:20 GMT"
	for _, tt := range []struct {
		name     string
		answer   http.HandlerFunc
		attempts int
		pause    time.Duration
	}{
		{"seconds", status(429, "Retry-After", "7"), attemptsMax, 7 * time.Second},
		{"a date by the registry's clock", status(503, "Retry-After", later, "Date", noon), attemptsMax, 20 * time.Second},
		{"a date that has passed", status(503, "Retry-After", noon, "Date", later), attemptsMax, 0},
		{"nonsense", status(429, "Retry-After", "-3"), 2, 0},
		{"a rate limit without an end", status(429), 2, 0},
		{"too long", status(429, "Retry-After", "61"), 1, 0},
		{"beyond all numbers", status(429, "Retry-After", strings.Repeat("9", 30)), 1, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // its clock is not the real one
				var asked []time.Time
				_ = withRetries(t.Context(), func() error {
					asked = append(asked, time.Now())
					w := httptest.NewRecorder()
					tt.answer(w, nil)
					resp := w.Result()
					resp.Request = httptest.NewRequest(http.MethodGet, "/v2/", nil)
					noteRetryAfter(resp, time.Now())
					return transport.CheckError(resp, http.StatusOK)
				})
				if len(asked) != tt.attempts {
					t.Fatalf("asked %d times, want %d", len(asked), tt.attempts)
				}
				if len(asked) > 1 && asked[1].Sub(asked[0]).Truncate(time.Second) != tt.pause {
					t.Errorf("waited %v, want %v", asked[1].Sub(asked[0]), tt.pause)
				}
			})
		})
	}
}

// TestRetryAfterAtEachStep: the header is read at each step of a pull.
func TestRetryAfterAtEachStep(t *testing.T) {
	img := makeImage(t, "amd64", "content")
	manifest, err := img.Manifest()
	must(t, err)
	for _, path := range []string{"/v2/", "/manifests/latest", manifest.Config.Digest.String(), manifest.Layers[0].Digest.String()} {
		f := newFixture(t)
		f.push("library/busy:latest", img)
		var asked atomic.Int32
		f.set(nil, func(w http.ResponseWriter, r *http.Request) bool {
			if !strings.HasSuffix(r.URL.Path, path) {
				return false
			}
			asked.Add(1)
			status(429, "Retry-After", "3600")(w, r)
			return true
		})
		_, _, err := f.pull("busy")
		if err == nil || !strings.Contains(err.Error(), "wait 1h0m0s") || asked.Load() != 1 {
			t.Errorf("%s: asked %d times: %v", path, asked.Load(), err)
		}
	}
}
