package evidence

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
)

// got takes pairs of a number of probes and their status; 0 stands for a timeout.
func got(pairs ...int) (r Responses) {
	for i := 0; i < len(pairs); i += 2 {
		for range pairs[i] {
			r.Count(pairs[i+1], map[int]ingress.Cause{0: ingress.CauseTimeout}[pairs[i+1]])
		}
	}
	return r
}

func describe(v Verdict) string {
	if v.Outcome == Fails {
		return fmt.Sprint("fails after ", v.GracePeriod)
	}
	return [...]string{Passes: "passes", Unknown: "not known", Waits: "waits"}[v.Outcome]
}

func TestProbes(t *testing.T) {
	ok := got(32, 200)
	for _, c := range []struct {
		name   string
		route  Route
		report Report
		want   string
	}{
		{"200 becomes a redirect", Route{Before: ok, New: got(16, 302)}, Report{}, "passes"},
		{"404 stays", Route{Before: got(32, 404), New: got(16, 404)}, Report{}, "passes"},
		{"a broken site is repaired", Route{Before: got(32, 500), New: got(16, 401)}, Report{}, "passes"},
		{"2 % fail", Route{Before: ok, New: got(46, 200, 2, 500)}, Report{}, "passes"},
		{"the probes are rate-limited", Route{Before: ok, New: got(2, 200, 14, 429)}, Report{}, "passes"},
		{"a third fails", Route{Before: ok, New: got(32, 200, 16, 500)}, Report{}, "fails after 10s"},
		{"200 becomes 404", Route{Before: ok, New: got(48, 404)}, Report{}, "fails after 30s"},
		{"404 becomes 500", Route{Before: got(32, 404), New: got(48, 500)}, Report{}, "fails after 30s"},
		{"it may be starting", Route{Before: ok, New: got(48, 503)}, Report{}, "fails after 1m30s"},
		{"it may be migrating", Route{Before: ok, New: got(48, 503)}, Report{HasData: true}, "fails after 10m0s"},
		{"a rollback brings 404 back", Route{Before: ok, New: got(48, 404)}, Report{Strictness: OnlyErrors}, "passes"},
		{"an intended 503", Route{Before: ok, New: got(48, 503)}, Report{Strictness: AnyResponse}, "passes"},
		{"a hang is never intended", Route{Before: ok, New: got(1, 0)}, Report{Strictness: AnyResponse}, "fails after 1m30s"},
		{"a first release hangs", Route{New: got(1, 0)}, Report{}, "fails after 1m30s"},
		{"a first release has errors", Route{New: got(48, 500)}, Report{}, "not known"},
		{"a first release is new to the proxy", Route{MissedBefore: true, New: got(16, 404)}, Report{}, "passes"},
		{"the old responses are missed", Route{MissedBefore: true, New: got(16, 404)}, Report{IsUpdate: true}, "waits"},
		{"also for some 404", Route{MissedBefore: true, New: got(8, 200, 8, 404)}, Report{IsUpdate: true}, "waits"},
		{"also for 429", Route{MissedBefore: true, New: got(1, 429)}, Report{IsUpdate: true}, "waits"},
		{"and are not needed", Route{MissedBefore: true, New: got(16, 200)}, Report{IsUpdate: true}, "passes"},
		{"another proxy has them", Route{MissedBefore: true, Before: ok, New: got(16, 404)},
			Report{IsUpdate: true}, "fails after 30s"},
		{"a TCP route refuses", Route{IsTCP: true, New: got(1, 0)}, Report{}, "fails after 1m30s"},
		{"the old version fails too", Route{Before: ok, Old: got(48, 500), New: got(48, 500)}, Report{}, "waits"},
		{"its database is down", Route{Before: ok, New: got(48, 500)}, Report{Upstream: Upstream{Down: "db"}}, "waits"},
		{"the old version needs no mailer", Route{Before: ok, Old: got(48, 200), New: got(48, 500)},
			Report{Upstream: Upstream{Down: "mailer"}}, "fails after 1m30s"},
		{"it may migrate behind its own proxy", Route{Before: ok, New: got(48, 502)}, Report{HasData: true}, "fails after 10m0s"},
		{"it only responds with 429", Route{Before: ok, New: got(1, 429)}, Report{}, "fails after 1m30s"},
		{"so did the old version in the end", Route{Before: got(9, 200, 1, 429), New: got(1, 429)}, Report{}, "waits"},
		{"another site was broken before", Route{Before: got(32, 502), New: got(48, 502)}, Report{IsUnchanged: true}, "passes"},
		{"the release has broken both", Route{Before: ok, Old: got(48, 500), New: got(48, 500)},
			Report{Upstream: Upstream{Changed: "api"}}, "fails after 1m30s"},
	} {
		c.report.Routes = []Route{c.route}
		if v := new(Judge).Next(c.report, time.Now()); describe(v) != c.want {
			t.Errorf("%s: %s (%s); want %s", c.name, describe(v), v.Why, c.want)
		}
	}
}

// writes returns the visits of some clients whose writes are all alike, on a site that has failed none before.
func writes(clients int, h Habit) (v Visits) {
	v.Writes.Before = Tally{Total: 200}
	for i := range clients {
		h.Client = netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), 32)
		h.IsWrite = true
		v.Habits = append(v.Habits, h)
		v.Writes.New = v.Writes.New.plus(h.New)
		v.Writes.Old = v.Writes.Old.plus(h.Old)
	}
	return v
}

func TestVisitors(t *testing.T) {
	worked := Tally{Total: 20}
	fails := Tally{Total: 10, Failed: 10}
	twice := Tally{Total: 2, Failed: 2}
	for _, c := range []struct {
		name   string
		visits Visits
		want   string // once a suspicion has had its time
	}{
		{"a stranger", writes(1, Habit{Comparison: Comparison{New: Tally{Total: 900, Failed: 900}}}), "passes"},
		{"strangers who have always failed", writes(5, Habit{Comparison: Comparison{Before: fails, New: fails}}), "passes"},
		{"three clients", writes(3, Habit{Comparison: Comparison{New: twice}}), "fails after 10s"},
		{"on both versions", writes(3, Habit{Comparison: Comparison{New: fails, Old: fails}}), "passes"},
		{"for a moment", writes(3, Habit{Comparison: Comparison{New: Tally{Total: 20, Failed: 10, Streak: 10}}}), "passes"},
		{"one client may have changed its requests", writes(1, Habit{Comparison: Comparison{Before: worked, New: fails}}), "not known"},
		{"it repeats them", writes(1, Habit{Comparison: Comparison{Before: worked, New: fails}, Repeated: fails}), "fails after 10s"},
		{"they work on the old version", writes(1, Habit{Comparison: Comparison{Before: worked, New: fails, Old: worked}}), "fails after 10s"},
		{"they work for others", writes(1, Habit{Comparison: Comparison{Before: worked, New: fails}, Repeated: fails, Others: worked}), "passes"},
	} {
		var j Judge
		report := Report{Routes: []Route{{Visits: c.visits}}}
		now := time.Now()
		j.Next(report, now)
		if v := j.Next(report, now.Add(relapseMax)); describe(v) != c.want {
			t.Errorf("%s: %s (%s); want %s", c.name, describe(v), v.Why, c.want)
		}
	}
}

func TestMissingEvidenceIsNoPass(t *testing.T) {
	var j Judge
	report := Report{Missing: "no proxy"}
	now := time.Now()
	if v := j.Next(report, now); v.Outcome != Waits || !v.IsHeldBack {
		t.Errorf("at first: %+v", v)
	}
	if v := j.Next(report, now.Add(noProxyMax)); v.Outcome != Unknown {
		t.Errorf("in the end: %+v", v)
	}
}

func TestProbesOfASlowPageAddUp(t *testing.T) {
	for want, checks := range map[string][]Responses{
		"fails after 10s": {got(2, 200, 1, 500), got(2, 200, 1, 500), got(3, 200), got(1, 200, 2, 500), got(1, 200, 2, 500)},
		"passes":          {got(3, 503), got(1, 200, 2, 503), got(3, 200), got(3, 200)},
	} {
		var j Judge
		var v Verdict
		for _, probes := range checks {
			v = j.Next(Report{Routes: []Route{{Before: got(3, 200), New: probes}}}, time.Now())
		}
		if describe(v) != want {
			t.Errorf("%s (%s); want %s", describe(v), v.Why, want)
		}
	}
}

func TestBurstEndsAtARateLimit(t *testing.T) {
	for _, c := range []struct{ served, status, sent, failed int }{
		{5, 503, 8, 0}, {5, 429, 6, 0}, {0, 503, 48, 48}, {5, 500, 48, 43},
	} {
		sent := 0
		r := Burst(func(Responses) (int, ingress.Cause, bool) {
			if sent == 48 {
				return 0, "", false
			}
			sent++
			return map[bool]int{true: 200, false: c.status}[sent <= c.served], "", true
		})
		if sent != c.sent || r.Failed != c.failed || r.OK != c.served {
			t.Errorf("%+v: %d probes got %+v", c, sent, r)
		}
	}
}

func TestCrashingDependencyEndsTheWait(t *testing.T) {
	var j Judge
	now := time.Now()
	for second := range 300 {
		report := Report{Routes: []Route{{Before: got(32, 200), New: got(48, 500)}}}
		if second%20 > 3 {
			report.Upstream.Down = "db"
		}
		if j.Next(report, now.Add(time.Duration(second)*time.Second)).Outcome == Unknown {
			return
		}
	}
	t.Error("it still waits")
}

func TestProbesEndAtALastingRateLimit(t *testing.T) {
	var j Judge
	first := got(5, 200)
	first.Limited = limitedAfter
	j.Next(Report{Routes: []Route{{New: first}}}, time.Now())
	v := j.Next(Report{Routes: []Route{{New: got(48, 503)}}}, time.Now())
	if next := j.Request(Stage{IsLast: true}); v.Outcome != Passes || next.Probes != 0 {
		t.Errorf("%s, and then %d probes", describe(v), next.Probes)
	}
}
