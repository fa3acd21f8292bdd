package backup

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestProofsAreRequiredUnlessAMachineKeepsNone(t *testing.T) {
	current := &registry.Machine{Facts: map[string]string{registry.FactOneOffs: "yes"}}
	for want, second := range map[bool]*registry.Machine{true: current, false: {Software: "0.3.0"}} {
		var c Cluster
		c.Records = []registry.Record{
			{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{SubnetProofs: !want})},
			{Key: registry.MachineKey("a"), Value: registry.Encode(current)},
			{Key: registry.MachineKey("b"), Value: registry.Encode(second)},
		}
		if _, cluster, err := c.Restored(time.Now()); err != nil || cluster.SubnetProofs != want {
			t.Errorf("with %v: %v, %v", second, cluster, err)
		}
	}
}
