package inspect

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/apitest"
)

// The absolute time is dropped before the "ago" part is.
func TestFitMoment(t *testing.T) {
	const line = "Active: active (running) since Tue 2026-12-22 07:34:30 UTC; 3min ago"
	for width, want := range map[int]string{
		80: line,
		60: "Active: active (running) since 2026-12-22 07:34:30; 3min ago",
		50: "Active: active (running); 3min ago",
		20: "Active: active (run…",
	} {
		if got := fitMoment(line, width); got != want {
			t.Errorf("in %d: got %q, want %q", width, got, want)
		}
	}
}

func TestATerminalObeysNoStatus(t *testing.T) {
	state := api.UnitState{Machine: apitest.M1, Health: "unhealthy", HealthReason: "\x1b[2J"}
	unit := api.Unit{Name: "web.service", Version: 1, Why: "\x1b[2J", Description: "\x1b[2J"}
	if text := ofCluster(unit, state) + unreportedStatus(unit); strings.Contains(text, "\x1b") || !strings.Contains(text, "unhealthy ( [2J)\n") {
		t.Errorf("%q", text)
	}
}
