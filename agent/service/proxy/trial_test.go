package proxy

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
)

var someChange = ingress.Change{ID: "next", Probes: 4}

func (r *rig) change(c ingress.Change, instances ...ingress.Instance) {
	r.Helper()
	r.options = map[string]ingress.Route{"shop.test": {Change: c}}
	r.route(routes{"shop.test": instances})
}

// watchedWith404 is the new version.
func (r *rig) watchedWith404() ingress.Instance {
	bad := r.instance("new", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNotFound) })
	bad.Trial = 2
	bad.IsUnproven = true
	return bad
}

func (r *rig) evidenceOf(i ingress.Instance) evidence.Route {
	r.Helper()
	found := r.p.Evidence(r.Context(), evidence.Query{InstanceID: i.InstanceID,
		Request: evidence.Request{Run: i.Trial, Probes: 4}})
	if len(found.Routes) != 1 || found.Routes[0].New.Rejected == 0 {
		r.Fatalf("%+v", found)
	}
	return found.Routes[0]
}

// The next release of a queue may begin before the end of the previous watch is reported.
func TestBaselineOfAnInstanceThatIsStillWatched(t *testing.T) {
	r := newRig(t)
	old := r.named("old")
	old.Trial = 1
	bad := r.watchedWith404()
	r.change(ingress.Change{}, old)
	r.change(someChange, old)
	r.change(someChange, old, bad)
	if found := r.evidenceOf(bad); found.Before.OK != 4 {
		t.Errorf("%+v", found)
	}
}

func TestBaselineOutlastsARestart(t *testing.T) {
	r := newRig(t)
	var isBroken atomic.Bool
	old := r.instance("old", func(w http.ResponseWriter, _ *http.Request) {
		if isBroken.Load() {
			w.WriteHeader(http.StatusNotFound)
		}
	})
	bad := r.watchedWith404()
	r.change(ingress.Change{}, old)
	r.change(someChange, old, bad)
	r.evidenceOf(bad)
	isBroken.Store(true)
	r.evidenceOf(bad)
	takesOver := ingress.Change{ID: "takes over", Probes: 4}
	r.change(takesOver, bad)
	r.until("the baseline is saved", func() bool {
		saved, _ := readTable(r.p.StateDir)
		return saved.Table != nil && saved.Revision == r.revision && len(saved.Baselines) > 0
	})
	next := startRig(t, func(p *Proxy) { p.StateDir = r.p.StateDir })
	next.revision = r.revision
	bad = next.watchedWith404()
	next.change(takesOver, bad)
	if found := next.evidenceOf(bad); found.Before.OK != 4 || found.Old.Rejected == 0 || found.MissedBefore {
		t.Errorf("%+v", found)
	}
}

// A proxy that is frozen for some seconds skips tables, or gets one after its old instance has stopped.
func TestDelayedProxyMissesTheBaseline(t *testing.T) {
	for _, skips := range []bool{true, false} {
		r := startRig(t)
		stopped := r.named("old")
		closed := r.listen("127.0.0.1:0")
		stopped.Address = netip.MustParseAddrPort(closed.Addr().String())
		closed.Close()
		bad := r.watchedWith404()
		r.change(ingress.Change{}, stopped)
		if !skips {
			r.change(someChange, stopped)
		}
		r.change(someChange, bad)
		if found := r.evidenceOf(bad); !found.MissedBefore {
			t.Errorf("skips tables: %v; %+v", skips, found)
		}
	}
}

func TestFirstTableGivesABaseline(t *testing.T) {
	r := newRig(t)
	r.change(someChange, r.named("old"))
	r.until("it is probed", func() bool { return len(r.p.routing.Load().baselines()) > 0 })
}

func TestMissedBaselineIsTakenFromAnOldInstanceThatWorks(t *testing.T) {
	r := newRig(t)
	var answered atomic.Int64
	starting := r.instance("old", func(w http.ResponseWriter, _ *http.Request) {
		if answered.Add(1) <= int64(2*someChange.Probes) {
			w.WriteHeader(http.StatusNotFound)
		}
	})
	bad := r.watchedWith404()
	r.change(someChange, bad)
	found := r.evidenceOf(bad)
	if !found.MissedBefore {
		t.Errorf("without an old instance: %+v", found)
	}
	r.change(someChange, starting, bad)
	r.until("there is a baseline", func() bool {
		found = r.evidenceOf(bad)
		return !found.MissedBefore
	})
	if found.Before.OK != 4 || found.Before.Failed > 0 {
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
