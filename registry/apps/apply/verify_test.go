package apply

import (
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestWithSiblings(t *testing.T) {
	known := func(name unit.Name) bool { return name == "db.service" || name == "job@.service" }
	for _, tt := range []struct{ said, want string }{
		{"web.service:3: Unknown key\n", "web.service:3: Unknown key\n"},
		{"warning: web.service: Failed to create web.service/start: Unit db.service not found.\n", ""},
		{"warning: web.service: Failed to create web.service/start: Unit job@1.service not found.\n", ""},
		{"warning: web.service: Failed to create web.service/start: Unit x.service not found.\n",
			"warning: web.service: it requires x.service, which neither the cluster nor this machine has; submit it, too\n"},
	} {
		if got := withSiblings(tt.said, known); got != tt.want {
			t.Errorf("of %q: got %q, want %q", tt.said, got, tt.want)
		}
	}
}
