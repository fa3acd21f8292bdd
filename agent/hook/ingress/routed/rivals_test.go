package routed

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
)

func TestNoRouteLeadsToTheListenerOfAnotherUnit(t *testing.T) {
	const notes = "[Service]\nExecStart=/bin/notes\n[X-Cluster]\nRoute=notes.example.org "
	for _, row := range []struct{ name, rival, atOnce, later string }{
		{"another port", notes + "port=81\n", "80", "80"},
		{"a program that goes on shares it", notes + "port=80\n", "0", "80"},
		{"but not past a guard", notes + "port=80 allow=192.0.2.0/24\n", "0", "0 port 80 of the machine is that of notes"},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t, plain, nil, "0 [::]:80 [::]:81", Controls{})
				m.write(t, "notes.service", row.rival)
				earlier := hook.Run{Started: m.started.Add(-time.Hour)}
				m.Expose("notes.service", earlier)
				if got := m.backend(); got != row.atOnce {
					t.Errorf("at once: %q, want %q", got, row.atOnce)
				}
				m.reported(bindMax + lookMax)
				if got := m.backend(); !strings.HasPrefix(got, row.later) {
					t.Errorf("later: %q, want %q", got, row.later)
				}
				if route, _ := m.Expose("notes.service", earlier); route.Backend.Port == 0 {
					t.Errorf("the first unit has lost its backend: %v", route.Backend)
				}
			})
		})
	}
}
