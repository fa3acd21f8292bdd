package update

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestOtherRelease(t *testing.T) {
	leader := api.Machine{Hostname: "m1", Leader: true, Software: "v1"}
	other := api.Machine{Hostname: "m2", Software: "v2"}
	for _, tt := range []struct{ name, here, want string }{
		{"the leader is older", "v2", "m1 has clusterd v1, and this is clusterctl v2: if clusterd is older, upgrade the control machines first"},
		{"the same", "v1", "<nil>"},
	} {
		if got := fmt.Sprint(otherRelease([]api.Machine{other, leader}, tt.here)); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
