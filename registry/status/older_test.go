package status

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/unit"
)

func TestAnOlderMachineIsNamedAsTheCause(t *testing.T) {
	text := []byte("[Container]\nImage=db\nVolume=db:/d\n[X-Cluster]\nCopies=2\nRoute=a.test port=80\n")
	hash := unit.HashOf(text)
	for release, want := range map[feature.Number]bool{3: true, 4: false} {
		machine := release.MarkMachine(&registry.Machine{Hostname: "m2"})
		p := snapshotOf(t,
			registry.Op{Key: registry.MachineKey("m2"), Value: registry.Encode(machine)},
			registry.Op{Key: registry.FileKey(hash), Value: text},
			registry.Op{Key: registry.UnitKey("db.service"), Value: registry.Encode(&registry.Unit{File: string(hash)})})
		next := p.findStandby(Dataset{Dataset: &registry.Dataset{Holder: "m1", Units: []string{"db.service"}}})
		if strings.Contains(next, "upgrade clusterd on m2") != want {
			t.Errorf("%v: for a standby: %s", release, next)
		}
		_, why := p.locateBackend("db.service", "m2", &registry.Assignment{File: string(hash)}, &registry.Observed{})
		if strings.Contains(why, "upgrade it") != want {
			t.Errorf("%v: for requests: %s", release, why)
		}
	}
}
