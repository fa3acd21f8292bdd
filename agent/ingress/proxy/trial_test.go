package proxy

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
)

// The next release of a queue may begin before the end of the previous watch is reported.
func TestBaselineOfAnInstanceThatIsStillWatched(t *testing.T) {
	r := newRig(t)
	old := r.named("old")
	old.Trial = 1
	bad := r.instance("new", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNotFound) })
	bad.Trial = 2
	send := func(change ingress.Change, instances ...ingress.Instance) {
		r.revision++
		routes := []ingress.Route{{Path: "/", Change: change, Instances: instances}}
		r.p.update(&ingress.Table{Revision: r.revision, Hosts: []ingress.Host{{Name: "shop.test", Routes: routes}}})
	}
	change := ingress.Change{ID: "next", Probes: 4}
	send(ingress.Change{}, old)
	send(change, old)
	send(change, old, bad)
	found := r.p.Evidence(t.Context(), evidence.Query{Copy: bad.Copy, Request: evidence.Request{Run: 2, Probes: 4}})
	if len(found.Routes) != 1 || found.Routes[0].Before.OK != 4 || found.Routes[0].New.Rejected == 0 {
		t.Errorf("%+v", found)
	}
}

func TestProbeReadsThePage(t *testing.T) {
	for _, c := range []struct {
		name, length string
		stalls       bool
		want         ingress.Cause
	}{
		{"whole", "4", false, ""},
		{"a stream", "", true, ""},
		{"cut off", "1000", false, ingress.CauseBadAnswer},
		{"stalled", "1000", true, ingress.CauseTimeout},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if c.length != "" {
				w.Header().Set("Content-Length", c.length)
			}
			io.WriteString(w, "page")
			w.(http.Flusher).Flush()
			if c.stalls {
				<-r.Context().Done()
			}
		}))
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		out, _ := http.NewRequestWithContext(ctx, http.MethodGet, server.URL, nil)
		if _, cause := probeBy(&http.Transport{}, out); cause != c.want {
			t.Errorf("%s: got %q, want %q", c.name, cause, c.want)
		}
		cancel()
		server.Close()
	}
}
