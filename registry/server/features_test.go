package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestWhatTheFourthReleaseAcceptsBesideAnOlderControlMachineGetsAWarning(t *testing.T) {
	for key, name := range map[string]string{"DataMax=1G": "DataMax=", "Backup=03:00;15:00": "several times in Backup="} {
		r := newFrontendRig(t)
		r.setCertificate("", "backup")
		r.put(registry.MachineKey(machineB), olderControlMachine())
		applied, err := r.client.Apply(r.ctx, intoSet("shop", "db.service", withPgdata+"[X-Cluster]\n"+key+"\n"))
		if err != nil || !strings.Contains(fmt.Sprint(applied.Notes), "(0.3) is too old for "+name) {
			t.Errorf("%s: got %v, and the notes %q", key, err, applied.Notes)
		}
	}
}
