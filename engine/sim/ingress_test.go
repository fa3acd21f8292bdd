package sim

import (
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/visits"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// uncheckedSite in a text says that its program has a route, and no health check. The other words say how it responds.
const (
	uncheckedSite = "website"
	respondsWith  = "responds-" // a status follows
	neverResponds = "mute"
	failsWrites   = "fails-writes"
	failsThird    = "fails-third"
	failsFew      = "fails-few" // 2 %
	breaksAfter   = "breaks-after-"
	unreadyFor    = "unready-for-"
	apiStartsFor  = "api-starts-for-" // only the probed path works at once
)

// The versions of a service behind the site, of which the old one fails once the new one runs.
const (
	needsOldSchema = "needs-old-schema"
	hasNewSchema   = "has-new-schema"
)

// noResponse is the status of a request that hangs.
const noResponse = 0

// ingressModel is one proxy with its visitors. It has the real log of visits, and chooses instances as the table does.
type ingressModel struct {
	mu           sync.Mutex
	dice         *rand.Rand
	log          visits.Log
	before       evidence.Responses
	lastOld      evidence.LastOld
	ready        []siteInstance
	databaseDown bool
	// others are the programs that the site calls. It responds with 502 while one of them is broken.
	othersBroken bool

	failed                int       // requests of ordinary visitors
	firstFailed, lastFail time.Time // of those
}

// siteInstance is a run as the proxy knows it.
type siteInstance struct {
	visits.Run // zero if it is not watched
	program    running
}

// siteRequest is one request of a visitor.
type siteRequest struct {
	client  byte
	isWrite bool
	isBad   bool // no version can serve it
}

// respond needs the lock.
func (in *ingressModel) respond(r *running, q siteRequest) int {
	does := func(word string) bool { return strings.Contains(r.file, word) }
	_, rest, hasStatus := strings.Cut(r.file, respondsWith)
	status := http.StatusOK
	switch {
	case does(neverResponds):
		return noResponse
	case in.othersBroken, does(apiStartsFor) && !r.isPast(apiStartsFor) && q.client != 0:
		return http.StatusBadGateway
	case does(unreadyFor) && !r.isPast(unreadyFor):
		return http.StatusServiceUnavailable
	case q.isBad, in.databaseDown, r.isPast(breaksAfter), does(failsWrites) && q.isWrite:
		return http.StatusInternalServerError
	case does(failsThird) && in.dice.IntN(3) == 0, does(failsFew) && in.dice.IntN(50) == 0:
		return http.StatusInternalServerError
	case hasStatus:
		fmt.Sscan(rest, &status)
	}
	return status
}

// probe needs the lock. It returns how long the probes have taken.
func (in *ingressModel) probe(
	r *running, wanted func(evidence.Responses) int,
) (got evidence.Responses, took time.Duration) {
	for range evidence.ProbesAfterFailure {
		if got.Total() >= wanted(got) {
			break
		}
		status := in.respond(r, siteRequest{})
		if status == noResponse {
			got.Count(0, ingress.CauseTimeout)
			return got, evidence.ProbeTimeout
		}
		got.Count(status, "")
	}
	return got, 20 * time.Millisecond
}

// beginChange takes the baseline.
func (in *ingressModel) beginChange() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.before, _ = in.probe(&in.ready[0].program, func(evidence.Responses) int { return evidence.ProbesBefore })
	in.failed = 0
	in.firstFailed = time.Time{}
}

func (in *ingressModel) old() *siteInstance {
	if i := slices.IndexFunc(in.ready, func(s siteInstance) bool { return s.Start == 0 }); i >= 0 {
		return &in.ready[i]
	}
	return nil
}

func (s *systemd) askIngress(ctx context.Context, u unit.Name, q evidence.Request) (evidence.Report, error) {
	in := s.project.ingress.Load()
	r := s.runOf(u)
	in.mu.Lock()
	route := evidence.Route{Name: "www.example.org", Before: in.before}
	var took time.Duration
	route.New, took = in.probe(r, func(soFar evidence.Responses) int {
		if soFar.DiffersFrom(route.Before) {
			return evidence.ProbesAfterFailure
		}
		return q.Probes
	})
	if old := in.old(); old != nil && route.New.DiffersFrom(route.Before) {
		route.Old, _ = in.probe(&old.program, func(evidence.Responses) int { return route.New.Total() })
	}
	in.lastOld.Complete(&route)
	route.Visits = in.log.Read(visits.Run{InstanceID: ingress.InstanceID{Unit: u}, Start: q.Run}, q.Round)
	report := evidence.Report{Routes: []evidence.Route{route}, IsUpdate: in.before.Total() > 0}
	report.IsUnchanged = !strings.Contains(r.file, "release-")
	in.mu.Unlock()
	backoff.Sleep(ctx, took)
	return report, ctx.Err()
}

// visitPause is the time between two requests.
const visitPause = 100 * time.Millisecond

// audience is who visits a site.
type audience struct {
	visitors int  // of which each third request is a write
	stranger bool // sends as many requests as they do, and all are bad
}

// enableIngress has the audience visit the site from now on.
func (w *world) enableIngress(a audience) *ingressModel {
	in := &ingressModel{dice: w.dice("ingress").Rand}
	w.project.ingress.Store(in)
	var tick func()
	tick = func() {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.ready = w.readyInstances()
		isMixed := w.runsAnywhere(needsOldSchema) && w.runsAnywhere(hasNewSchema)
		in.othersBroken = w.runsAnywhere(failsItsCallers) || isMixed
		if a.visitors > 0 {
			in.visit(siteRequest{client: byte(1 + in.dice.IntN(a.visitors)), isWrite: in.dice.IntN(3) == 0})
		}
		if a.stranger && in.before.Total() > 0 { // so the old version's history lacks its failures
			in.visit(siteRequest{client: 200, isWrite: in.dice.IntN(2) == 0, isBad: true})
		}
		w.after(visitPause, tick)
	}
	w.after(visitPause, tick)
	return in
}

// failsItsCallers in a text says that its program runs, but breaks the site that calls it.
const failsItsCallers = "fails-its-callers"

func (w *world) runsAnywhere(word string) bool {
	for _, m := range w.machines {
		for _, r := range m.systemd.runs {
			if r.alive() && strings.Contains(r.file, word) {
				return true
			}
		}
	}
	return false
}

// readyInstances has the doubted and untried instances only if there are no others.
func (w *world) readyInstances() []siteInstance {
	var preferred, lastResorts []siteInstance
	for _, m := range w.machines {
		for _, name := range slices.Sorted(maps.Keys(m.systemd.runs)) {
			r := m.systemd.runs[name]
			o, _ := registry.Decode[registry.Observed](w.latest[registry.ObservedKey(m.id, name)])
			isRouted := o.Serves() && o.GetBackend() != nil && !o.Withdrawn
			isReported := isRouted && o.MainStartUnixUs == r.since.UnixMicro()
			if r.active != "active" || !isReported {
				continue
			}
			s := siteInstance{program: *r}
			if o.Watch != registry.WatchState_WATCH_NONE {
				s.Run = visits.Run{InstanceID: ingress.InstanceID{Unit: name}, Start: o.MainStartUnixUs}
			}
			if o.Untried || o.WatchReason != "" {
				lastResorts = append(lastResorts, s)
			} else {
				preferred = append(preferred, s)
			}
		}
	}
	if len(preferred) == 0 {
		return lastResorts
	}
	return preferred
}

// visit needs the lock. Each client keeps to one instance, and a read that a watched one fails is repeated.
func (in *ingressModel) visit(q siteRequest) {
	if len(in.ready) == 0 { // it waits
		return
	}
	at := &in.ready[int(q.client)%len(in.ready)]
	hasFailed := in.attempt(at, q)
	isRepeated := hasFailed && !q.isWrite && at.Start != 0
	if old := in.old(); isRepeated && old != nil {
		hasFailed = in.attempt(old, q)
	}
	if hasFailed && !q.isBad {
		in.failed++
		in.lastFail = time.Now()
		if in.firstFailed.IsZero() {
			in.firstFailed = in.lastFail
		}
	}
}

func (in *ingressModel) attempt(at *siteInstance, q siteRequest) (hasFailed bool) {
	hash := func(text string) uint64 {
		h := fnv.New64a()
		h.Write([]byte(text + " is hashed"))
		return h.Sum64()
	}
	target := fmt.Sprint(q.isWrite, q.isBad)
	v := visits.Visit{
		Client: netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, q.client}), 32), IsWrite: q.isWrite,
		Target: hash(target), Habit: hash(fmt.Sprint(target, q.client)), Exact: in.dice.Uint64(),
	}
	switch status := in.respond(&at.program, q); {
	case status == noResponse:
		in.log.Add(at.Run, v, visits.Slow)
	case ingress.IsServerError(status):
		in.log.Add(at.Run, v, visits.FailureOf(status))
	case status < http.StatusBadRequest:
		in.log.Add(at.Run, v, visits.Served)
		return false
	default:
		return in.before.Rejected == 0
	}
	return true
}
