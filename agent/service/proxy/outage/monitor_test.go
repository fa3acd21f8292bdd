package outage

import (
	"context"
	"fmt"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// phase is some seconds in which the same visits come each second.
type phase struct {
	seconds int
	probe   ingress.Cause
	visits  string // such as "GET /a 500 10.0.0.1, POST /b<body hangs"
	want    string // at its end; one question mark stands for Unproven, and two for Doubtful
}

func visit(m *Monitor, w *Watch, text string) {
	words := append(strings.Fields(text), "192.0.2.1")
	target, body, _ := strings.Cut(words[1], "<")
	v := Visit{Request: httptest.NewRequest(words[0], target, strings.NewReader(body)), Outcome: Unanswered}
	if body != "large" {
		v.Body = []byte(body)
	}
	v.ProbesPage = true
	v.IsTrusted = words[3] == "trusted"
	v.Client, _ = netip.ParseAddr(words[3])
	if status, err := strconv.Atoi(words[2]); err == nil {
		v.Outcome = OutcomeOf(status)
		v.Failure.Cause = ingress.CauseStatus
	}
	m.Begin(w)
	if words[2] != "hangs" {
		m.End(w, v)
	}
}

// play returns the number of probes.
func play(t *testing.T, phases []phase) int64 {
	var cause atomic.Value
	var probes atomic.Int64
	m := NewMonitor(func(ctx context.Context, _ *Watch) ingress.Failure {
		probes.Add(1)
		result := ingress.Failure{Cause: cause.Load().(ingress.Cause)}
		if result.Cause == ingress.CauseTimeout {
			<-ctx.Done()
		}
		return result
	})
	go m.Run(t.Context())
	w := &Watch{Route: route.Route{Host: "shop.test", Path: "/"}}
	got := ""
	for i, p := range phases {
		cause.Store(p.probe)
		staysSilent := got == "" && p.want == ""
		for second := range p.seconds {
			for text := range strings.FieldsFuncSeq(p.visits, func(c rune) bool { return c == ',' }) {
				visit(m, w, text)
			}
			time.Sleep(time.Second)
			synctest.Wait()
			got = ""
			for _, f := range m.Failing() {
				got += map[bool]string{true: "some "}[f.Partial]
				got += string(f.Cause) + map[bool]string{true: "?"}[f.Unproven]
				got += map[bool]string{true: "?"}[f.Doubtful]
				got += map[bool]string{true: " of writes"}[f.OnlyWrites]
			}
			if got != p.want && (staysSilent || second == p.seconds-1) {
				t.Fatalf("phase %d, second %d: got %q, want %q", i, second+1, got, p.want)
			}
		}
	}
	return probes.Load()
}

func TestVerdicts(t *testing.T) {
	works := phase{1, "", "GET /list 200, POST /order 200", ""}
	from := func(request, address string) (visits string) {
		for i := range clientsMin {
			visits += fmt.Sprintf("%s %s%d,", request, address, i+1)
		}
		return visits
	}
	for name, phases := range map[string][]phase{
		"errors count after 15 s, and end without a visitor": {
			{1, "", "GET / 200", ""}, {14, "status", "POST /order 500", ""}, {1, "status", "", "status"},
			{3600, "status", "", "status"}, {10, "", "", ""}},
		"requests hang": {{15, "timeout", "GET / hangs", "timeout"}, {14, "", "", ""}},
		"visitors give up, and the cause changes": {
			{15, "refused", "GET / leaves", "refused"}, {15, "auth", "", "auth"}},
		"one success ends it": {{15, "refused", "GET / leaves", "refused"}, {1, "refused", "GET / 200", ""}},
		"some requests work": {
			works, {60, "status", "GET /a 200, GET /list 500", "some status?"}},
		"a scanner hides nothing":  {{15, "status", "GET / 500, GET /.env 404", "status"}},
		"a short outage":           {works, {13, "status", "GET /list 500", ""}, {60, "", "", ""}},
		"a stranger causes errors": {works, {60, "", "GET /crash 500, GET /list?x 500, POST /order 500", ""}},
		"a stranger causes hangs":  {works, {60, "", "GET /list hangs, POST /order leaves", ""}},
		"many scanners":            {works, {60, "", from("GET /crash 500", "10.0.0."), ""}},
		"one caller's IPv6": {
			{1, "", from("GET /list 200", "2001:db8::"), ""}, {60, "", from("GET /list?x 500", "2001:db8::"), ""}},
		"strangers spoil a path that works": {works, {60, "", from("POST /order 500", "10.0.0."), ""}},
		"a regular caller's orders fail": {
			works, works, works, {16, "", "POST /order 500", "status?"}, {16, "", "", ""}},
		"a stranger turns from good writes to bad ones": {
			{5, "", "POST /order<good 200", ""}, {60, "", "POST /order<evil 500", "status??"}, {16, "", "", ""}},
		"large bodies are never the same": {
			{5, "", "POST /order<large 200", ""}, {60, "", "POST /order<large 500", "status??"}},
		"a stranger spoils an API without a front page": {
			{1, "status", "GET /list 200", ""}, {60, "status", "GET /list?x 500", "status??"},
			{16, "status", "GET /list 500", "status?"}},
		"orders fail while pages work": {
			works, works, works, {16, "", "POST /order 500, GET / 200", "status? of writes"}, works},
		"some orders work": {
			works, works, works, {60, "", "POST /order 500, POST /order 200", "some status? of writes"}},
		"a write that never worked":                     {{60, "", "POST /beacon 500 trusted, GET / 200", ""}},
		"reads make no regular caller":                  {works, works, works, {60, "", "GET /list?x 500", ""}},
		"one request for a front page that never works": {{1, "status", "GET / 500", ""}, {600, "status", "", ""}},
		"a scanner on a sound API without a front page": {
			{1, "status", "GET /list 200", ""}, {60, "status", "GET / 500, GET /.env 500 10.0.0.1", ""}},
		"an API loses its database": {works, {15, "status", "PUT /order/7 500", "status"}},
		"rare visitors of a route that has never worked": {
			{1, "status", "GET / 500", ""}, {120, "status", "", ""}, {1, "status", "GET / 500", "status"},
			{590, "status", "", "status"}, {30, "status", "", ""}},
		"orders fail behind a sound front page": {
			{1, "", from("POST /order 200", "10.0.0."), ""},
			{16, "", from("POST /order 500", "10.0.0."), "status?"}, {16, "", "", ""}},
		"a request fails that has worked": {works, {16, "", "GET /list 500", "status?"}, works},
		"a trusted caller gets errors":    {{16, "", "POST /order 500 trusted", "status?"}},
		"only probes get errors":          {{60, "status", "POST /order leaves", ""}},
		"the front page never works": {
			{5, "status", "GET / 500", ""}, {2, "status", "GET /list 200", ""}, {60, "status", "GET / 500", ""},
			{15, "refused", "GET /list leaves", "refused"}},
		"a front page that has worked stays evidence": {
			{1, "", "GET / 200", ""}, {5, "status", "GET /a 500", ""}, {2, "status", "GET /logo 200", ""},
			{15, "status", "GET /a 500", "status"}},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { play(t, phases) }) })
	}
}

func TestSoundRouteGetsNoProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		phases := []phase{{60, "", "GET / 200", ""}, {60, "", "GET /a 404, BREW / 501", ""}, {60, "", "", ""}}
		if probes := play(t, phases); probes != 0 {
			t.Errorf("%d probes", probes)
		}
	})
}

func TestRouteWithoutVisitsToItsFrontPageGetsOneProbe(t *testing.T) {
	for _, result := range []ingress.Cause{"", ingress.CauseStatus, ingress.CauseTimeout} {
		synctest.Test(t, func(t *testing.T) {
			if probes := play(t, []phase{{60, result, "GET /list 200", ""}, {60, result, "", ""}}); probes != 1 {
				t.Errorf("%d probes with the result %q", probes, result)
			}
		})
	}
}
