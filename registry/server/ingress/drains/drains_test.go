package drains

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const never = time.Hour

// proxy says when, after the drain began, it turns away from the copy, has no requests, and hangs.
type proxy struct{ withdrawn, drained, hangs time.Duration }

func (p proxy) source(name string) source {
	begun := time.Now()
	client := api.Within(name, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		at := map[string]time.Duration{"withdrawn": p.withdrawn, "drained": p.drained}[path.Base(r.URL.Path)]
		if max(at, time.Since(begun)) >= p.hangs {
			at = never
		}
		if wait := at - time.Since(begun); wait > 0 && !backoff.Sleep(r.Context(), wait) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	return source{name, func(ctx context.Context) iter.Seq2[ingress.Draining, error] {
		return askProxy(ctx, client, ingress.InstanceID{})
	}}
}

func TestGather(t *testing.T) {
	const second = time.Second
	for name, c := range map[string]struct {
		proxies []proxy
		want    string
	}{
		"no ingress machine":           {nil, "0s late []"},
		"no request":                   {[]proxy{{0, 0, never}}, "0s late []"},
		"the longest request counts":   {[]proxy{{0, 3 * second, never}, {second, 20 * second, never}}, "20s late []"},
		"one hangs":                    {[]proxy{{0, 0, 0}, {0, 0, never}}, "2s late [m1]"},
		"one has an old table":         {[]proxy{{never, never, never}}, "2s late [m1]"},
		"the others are still awaited": {[]proxy{{0, 0, 0}, {0, 9 * second, never}}, "9s late [m1]"},
		"one hangs in the drain":       {[]proxy{{0, 20 * second, 5*second + 1}}, "7s late [m1]"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var sources []source
				for i, p := range c.proxies {
					sources = append(sources, p.source(fmt.Sprint("m", i+1)))
				}
				begun, heard, got := time.Now(), time.Now(), ""
				for d, err := range gather(t.Context(), sources) {
					if err != nil || got != "" || time.Since(heard) > ingress.DrainBeat {
						t.Fatalf("%v after a silence of %v, and after the end %q", err, time.Since(heard), got)
					}
					if heard = time.Now(); d.Complete() {
						got = fmt.Sprint(time.Since(begun), " late ", d.Late)
					}
				}
				if got != c.want {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}
