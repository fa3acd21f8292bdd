package routes

import (
	"context"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status"
)

func TestAwaitGuards(t *testing.T) {
	const guarded = "x.test password=admins"
	for _, tt := range []struct {
		name, route    string
		secrets        []string
		hidden, isDead bool
		lag, waits     time.Duration
		isNamed        bool
	}{
		{name: "no guard", route: "x.test", lag: time.Hour},
		{name: "another set's guard", route: guarded, hidden: true, lag: time.Hour},
		{name: "another secret", route: guarded, secrets: []string{"staff"}, lag: time.Hour},
		{name: "a prompt proxy", route: guarded},
		{name: "a slow one", route: guarded, lag: 2 * time.Second, waits: 2 * time.Second},
		{name: "a silent one", route: guarded, secrets: []string{"staff", "admins"}, lag: time.Hour, waits: ingress.ConfirmMax, isNamed: true},
		{name: "confirmed writes", route: "x.test confirm=replicated", isDead: true, lag: time.Hour, isNamed: true},
		{name: "a dead one", route: guarded, isDead: true, lag: time.Hour, isNamed: true},
	} {
		withUsers(t, func(c *cluster) {
			c.write(one(tt.route).running()...)
			begun := time.Now()
			missing, err := c.awaitGuards(c.Context(), func(context.Context, *status.Snapshot, ingress.AccessRuleSum) ([]string, bool) {
				if time.Since(begun) >= tt.lag {
					return nil, false
				}
				return []string{"b"}, !tt.isDead
			}, func(string) bool { return !tt.hidden }, tt.secrets)
			c.must(err)
			if waited := time.Since(begun); waited < tt.waits || waited > 2*tt.waits || (missing != nil) != tt.isNamed {
				t.Errorf("%s: %v are missing after %v", tt.name, missing, waited)
			}
		})
	}
}
