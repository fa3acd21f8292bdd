package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestNamesakesAreToldApart(t *testing.T) {
	_, err := chooseMachine([]api.Machine{{ID: "a", Hostname: "m2", State: api.StateDead}, {ID: "b", Hostname: "m2", State: api.StateAlive}}, "machine remove", "m2")
	if !strings.Contains(fmt.Sprint(err), "a (m2, dead), b (m2)") {
		t.Errorf("got %v", err)
	}
}
