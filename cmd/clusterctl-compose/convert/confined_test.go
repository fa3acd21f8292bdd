package convert

import (
	"testing"

	"github.com/clusterd/clusterd/unit/confine"
)

func TestDeployersGetDockersDefaults(t *testing.T) {
	for _, keys := range []string{
		"mem_limit: 1g; cpus: 2; pids_limit: 100", "tty: true", "hostname: 'a{{.Task.Slot}}'",
		"environment: [UNSET_A]", "environment: [VIRTUAL_HOST=a.example]",
	} {
		units := converted(t, webWith("userns_mode: auto; "+keys)).Units
		if refused := confine.Check("shop-web.service", units[len(units)-1].Text, nil).Refused; len(refused) > 0 {
			t.Errorf("%s: %v", keys, refused)
		}
	}
}
