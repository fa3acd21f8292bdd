package placement

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestSuppose(t *testing.T) {
	c := cluster(t, `machine m1
		machine m2
		machine m3
		unit a.service on m1 conflicts b.service
		unit b.service on m2`)
	before := c.told()
	moves := []Move{
		{Unit: "b.service", To: []registry.MachineID{"m3"}},
		{Unit: "unknown.service", To: []registry.MachineID{"m2"}},
		{Unit: "a.service", To: []registry.MachineID{"unknown"}},
	}
	c.Suppose(moves, func() {
		e, _ := c.ExplainUnit("a.service")
		if got := e.String(); !strings.Contains(got, "(m3)") || strings.Contains(got, "(m2)") {
			t.Errorf("want a conflict on m3 only, got\n%s", got)
		}
	})
	if after := c.told(); !slices.Equal(after, before) {
		t.Errorf("the cluster was\n%v\nand is\n%v", before, after)
	}
}
