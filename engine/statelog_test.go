package engine

import (
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
)

func TestBecameOf(t *testing.T) {
	for _, c := range []struct {
		name     string
		was, now *registry.Observed
		want     string
	}{
		{"first seen running", nil, &registry.Observed{Active: "active"}, "started: "},
		{"loaded only", nil, &registry.Observed{Active: "inactive"}, ": "},
		{"nothing new", &registry.Observed{Active: "active"}, &registry.Observed{Active: "active", MainPid: 7}, ": "},
		{"another boot", &registry.Observed{Active: "active", Incarnation: "1"}, &registry.Observed{Active: "active", Incarnation: "2"}, "started: "},
		{"failed", &registry.Observed{Active: "active"}, &registry.Observed{Active: "failed", Result: "exit-code", ExitStatus: 3}, "failed: exit status 3"},
		{"killed", &registry.Observed{Active: "active"}, &registry.Observed{Active: "failed", Result: "oom-kill"}, "failed: oom-kill"},
		{"killed for memory", &registry.Observed{Active: "active"}, &registry.Observed{Active: "failed", Result: "signal", OutOfMemory: true}, "failed: pin:failed-out-of-memory signal"},
		{"restarted after that", &registry.Observed{Active: "active"}, &registry.Observed{Active: "active", Result: "success", Restarts: 1, OutOfMemory: true}, "restarted: pin:out-of-memory"},
		{"pulling", nil, &registry.Observed{Reason: "pulling busybox: fetching", ReasonKind: string(registry.KindPull)}, ": "},
		{"waiting", nil, &registry.Observed{Reason: "waits for db.service", ReasonKind: string(registry.KindDependency)}, ": "},
		{"refused", nil, &registry.Observed{Reason: registry.RefusalReason(registry.RuleNameTaken, "/etc/x")}, "failed: /etc/x"},
		{"restarted", &registry.Observed{Active: "activating"}, &registry.Observed{Active: "active", Restarts: 1}, "restarted: pin:ended"},
		{"again", &registry.Observed{Restarts: 3}, &registry.Observed{Active: "active", Restarts: 4}, ": "},
		{"and again", &registry.Observed{Restarts: 48}, &registry.Observed{Active: "active", Restarts: 51}, "restarted: pin:ended-often 51"},
		{"stopped", &registry.Observed{Active: "active"}, &registry.Observed{Active: "inactive"}, "stopped: "},
		{"gone", &registry.Observed{Active: "active"}, &registry.Observed{Gone: true}, ": "},
		{"unhealthy", &registry.Observed{Active: "active", Health: "healthy"}, &registry.Observed{Active: "active", Health: "unhealthy", HealthReason: "no answer"}, "health: unhealthy: no answer"},
		{"healthy again", &registry.Observed{Active: "active", Health: "unhealthy"}, &registry.Observed{Active: "active", Health: "healthy"}, "health: pin:healthy-again healthy"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if event, reason := transition(c.was, c.now); !golden.Equal(t, event+": "+reason, c.want) {
				t.Errorf("got %q, want %q", event+": "+reason, c.want)
			}
		})
	}
}

func TestKillsBetween(t *testing.T) {
	kills := func(n uint32, second int64) *registry.Observed {
		return &registry.Observed{OomKills: n, LastOomUnixUs: second * 1e6}
	}
	for _, c := range []struct {
		name     string
		was, now *registry.Observed
		want     string
	}{
		{"none", nil, kills(0, 0), ""},
		{"the first", nil, kills(1, 1), "pin:first"},
		{"counted again by another agent", kills(1, 1), kills(1, 500), ""},
		{"the third", kills(2, 1), kills(3, 2), "pin:third 3"},
		{"one of many", kills(30, 1), kills(31, 2), ""},
		{"after a pause", kills(30, 1), kills(31, 100), "pin:many 31"},
		{"in another boot", &registry.Observed{OomKills: 3, Incarnation: "1"}, kills(1, 1), "pin:first"},
	} {
		if got := killsBetween(c.was, c.now); !golden.Equal(t, got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
