package convert

import (
	"testing"

	"github.com/clusterd/clusterd/unit/confine"
)

func TestDeployersGetDockersDefaults(t *testing.T) {
	for _, keys := range []string{
		"mem_limit: 1g; cpus: 2; pids_limit: 100", "tty: true", "hostname: 'a{{.Task.Slot}}'",
		"mem_reservation: 64m", "mem_reservation: 1000001k; mem_limit: 2g", "deploy: {resources: {reservations: {memory: 1g}}}",
		"hostname: '{{.Node.Hostname}}'", "environment: {A: 'on {{.Node.ID}}'}", "hostname: 'a{{.Task.Slot}}'; deploy: {mode: global}",
		"environment: [UNSET_A]", "environment: [VIRTUAL_HOST=a.example]",
	} {
		units := converted(t, webWith("userns_mode: auto; "+keys)).Units
		if refused := confine.Check("shop-web.service", units[len(units)-1].Text, nil).Refused; len(refused) > 0 {
			t.Errorf("%s: %v", keys, refused)
		}
	}
}
