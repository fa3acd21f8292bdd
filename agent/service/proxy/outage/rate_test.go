package outage

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// flow is a kind of request that comes at a steady pace.
type flow struct {
	every    time.Duration
	method   string
	path     string
	clients  int
	isUnique bool // no two requests are the same

	failsAlways float64 // the share that fails also without the fault
	fails       float64 // the share that fails during the fault
	// waitsFor makes the failures clients that give up.
	waitsFor ingress.Cause
	took     time.Duration // by each fifth success
}

func (f flow) visit(id, n int, hasFailed bool) Visit {
	target := f.path
	if f.isUnique {
		target += fmt.Sprintf("?%d-%d", id, n)
	}
	client := n % max(f.clients, 1)
	v := Visit{Request: httptest.NewRequest(f.method, target, nil), Outcome: Served}
	v.Client = netip.AddrFrom4([4]byte{10, byte(id), byte(client / 256), byte(client)})
	switch {
	case hasFailed && f.waitsFor != "":
		v.Outcome = Unanswered
		v.Failure.Cause = f.waitsFor
	case hasFailed:
		v.Outcome = Failed
		v.Failure = ingress.Failure{Cause: ingress.CauseStatus, Status: 502}
	case n%5 == 0:
		v.Waited = f.took
	}
	return v
}

// change is a new verdict, at a time since the beginning of the fault.
type change struct {
	at time.Duration
	to ingress.Failure
}

// replay has a minute without the fault, then the fault, and two minutes after it. All probes pass.
func replay(t *testing.T, flows []flow, fault time.Duration, fails func(n int, share float64) bool) (changes []change) {
	const step = 50 * time.Millisecond
	m := NewMonitor(func(context.Context, *Watch) ingress.Failure { return ingress.Failure{} })
	go m.Run(t.Context())
	w := &Watch{Route: route.Route{Host: "shop.test", Path: "/"}}
	sent := make([]int, len(flows))
	var last ingress.Failure
	for now := -time.Minute; now < fault+2*time.Minute; now += step {
		for id, f := range flows {
			share := f.failsAlways
			if now >= 0 && now < fault {
				share = max(share, f.fails)
			}
			for ; time.Duration(sent[id])*f.every <= now+time.Minute; sent[id]++ {
				m.Begin(w)
				m.End(w, f.visit(id, sent[id], fails(sent[id], share)))
			}
		}
		time.Sleep(step)
		if now%time.Second != 0 {
			continue
		}
		var verdict ingress.Failure
		for _, f := range m.Failing() {
			verdict = f.Failure
		}
		if verdict != last {
			changes = append(changes, change{now, verdict})
			last = verdict
		}
	}
	return changes
}

// evenly spreads the failures as far as possible.
func evenly(n int, share float64) bool { return int(float64(n+1)*share) > int(float64(n)*share) }

func randomly(seed uint64) func(int, float64) bool {
	random := rand.New(rand.NewPCG(seed, 0))
	return func(_ int, share float64) bool { return random.Float64() < share }
}

const tenth = 100 * time.Millisecond

func TestHighRateIsNamedOnceAndEnds(t *testing.T) {
	pages := flow{every: tenth, method: "GET", path: "/", clients: 20}
	errors := ingress.Failure{Cause: ingress.CauseStatus, Status: 502}
	for name, row := range map[string]struct {
		flows []flow
		want  ingress.Failure
	}{
		"8 of 45 requests of one client": {
			[]flow{{every: time.Second, method: "GET", path: "/list", fails: 8.0 / 45}}, errors},
		"half of the requests of a quiet site": {
			[]flow{{every: 2 * time.Second, method: "GET", path: "/", fails: 0.55}}, errors},
		"unique requests of many clients": {
			[]flow{{every: tenth / 2, method: "GET", path: "/item", clients: 101, isUnique: true, fails: 0.2}}, errors},
		"a few writes among many reads": {
			[]flow{pages, {every: time.Second, method: "POST", path: "/order", clients: 7, isUnique: true, fails: 0.55}},
			ingress.Failure{Cause: ingress.CauseStatus, Status: 502, OnlyWrites: true}},
		"the unique writes of one client may be bad ones": {
			[]flow{{every: time.Second, method: "POST", path: "/order", isUnique: true, fails: 0.55}},
			ingress.Failure{Cause: ingress.CauseStatus, Status: 502, OnlyWrites: true, Doubtful: true}},
		"one writer gives up on slow confirmations": {
			[]flow{pages, {every: 5 * time.Second, method: "POST", path: "/order", isUnique: true,
				fails: 1, waitsFor: ingress.CauseConfirm}},
			ingress.Failure{Cause: ingress.CauseConfirm, OnlyWrites: true}},
		"visitors give up on a page that was quick": {
			[]flow{{every: time.Second, method: "GET", path: "/list", fails: 0.5, waitsFor: ingress.CauseTimeout}},
			ingress.Failure{Cause: ingress.CauseTimeout}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const fault = 5 * time.Minute
				want := row.want
				want.Partial = true
				want.Unproven = true
				got := replay(t, row.flows, fault, evenly)
				if len(got) != 2 || got[0].to != want {
					t.Fatalf("got %+v, want %+v once", got, want)
				}
				isTimely := got[0].at <= 28*time.Second && got[1].at >= fault && got[1].at <= fault+61*time.Second
				if !isTimely {
					t.Errorf("it lasts from %v to %v", got[0].at, got[1].at)
				}
			})
		})
	}
}

func TestShortOutageAndAStrayErrorEndSoon(t *testing.T) {
	const fault = 14 * time.Second
	for _, stray := range []time.Duration{-30 * time.Second, fault + 30*time.Second} {
		synctest.Test(t, func(t *testing.T) {
			writer := flow{every: 2 * time.Second, method: "POST", path: "/order", isUnique: true, fails: 1}
			isStray := func(n int) bool { return time.Duration(n)*writer.every == time.Minute+stray }
			got := replay(t, []flow{writer}, fault, func(n int, share float64) bool { return isStray(n) || share > 0 })
			if len(got) != 2 || got[1].at > max(fault, stray)+quietMin {
				t.Errorf("a stray error at %v: %+v", stray, got)
			}
		})
	}
}

func TestErrorAfterARepairedOutageRaisesNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fault = 80 * time.Second
		const laterError = 60 + 80 + 15
		reader := flow{every: time.Second, method: "GET", path: "/list", fails: 1}
		got := replay(t, []flow{reader}, fault, func(n int, share float64) bool { return n == laterError || share > 0 })
		if len(got) == 0 || got[len(got)-1].at > fault+time.Second {
			t.Errorf("%+v", got)
		}
	})
}

func TestRandomFailuresDoNotFlicker(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			flows := []flow{{every: time.Second, method: "GET", path: "/list", fails: 8.0 / 45}}
			if got := replay(t, flows, 10*time.Minute, randomly(seed)); len(got) != 2 {
				t.Errorf("seed %d: %+v", seed, got)
			}
		})
	}
}

// Its first failures look like a total outage, which one success ends. That must not happen again.
func TestRareSuccessesEndTheAlarmOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		writer := flow{every: 5 * time.Second, method: "POST", path: "/order", fails: 0.85, waitsFor: ingress.CauseConfirm}
		got := replay(t, []flow{writer}, 10*time.Minute, evenly)
		if len(got) != 2 && (len(got) != 4 || got[2].at-got[1].at > writer.every) {
			t.Errorf("%+v", got)
		}
	})
}

func TestNoFalseAlarmFromRates(t *testing.T) {
	pages := flow{every: tenth, method: "GET", path: "/", clients: 20}
	imperfect := flow{every: tenth, method: "GET", path: "/item", clients: 20, isUnique: true, failsAlways: 0.01}
	outage := flow{every: tenth, method: "GET", path: "/", clients: 20, failsAlways: 0.01, fails: 1}
	for name, row := range map[string]struct {
		flows []flow
		fault time.Duration
	}{
		"an hour with one error in a hundred": {[]flow{imperfect}, time.Hour},
		"an hour with a few errors at low traffic": {
			[]flow{{every: 5 * time.Second, method: "GET", path: "/", failsAlways: 0.03}}, time.Hour},
		"a short outage": {[]flow{outage}, 8 * time.Second},
		"scanners": {
			[]flow{pages, {every: tenth, method: "GET", path: "/.env", clients: 50, failsAlways: 1}}, time.Minute},
		"a customer floods a site that has rare errors": {
			[]flow{imperfect, {every: tenth, method: "GET", path: "/item", isUnique: true, fails: 1}}, 10 * time.Minute},
		"clients leave long polls": {[]flow{{every: time.Second, method: "GET", path: "/poll", clients: 7,
			fails: 0.5, waitsFor: ingress.CauseTimeout, took: 25 * time.Second}}, 10 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for _, c := range replay(t, row.flows, row.fault, randomly(1)) {
					isOneClient := c.to.Doubtful && len(row.flows) > 1 && row.flows[1].fails > 0
					if c.to.Cause != "" && !isOneClient {
						t.Errorf("%+v", c)
					}
				}
			})
		})
	}
}
