package status

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestRulesThatOnlyAMachineHasAreAGap(t *testing.T) {
	m := &registry.Machine{Facts: map[string]string{registry.FactKeptRules: "r.example/shop/*"}}
	gaps := snapshotOf(t, registry.Op{Key: registry.MachineKey("m1"), Value: registry.Encode(m)}).gapsOf("m1", m)
	if len(gaps) != 1 || !strings.HasSuffix(gaps[0].What, "r.example/shop/*") {
		t.Errorf("got %v", gaps)
	}
}
