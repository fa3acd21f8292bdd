package upgradecmd

import (
	"fmt"
	"math/bits"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

// Up to two control machines always pause for a restart. More must keep their majority.
func TestNoRestartCostsTheMajorityInAnyCluster(t *testing.T) {
	for members := 1; members <= 7; members++ {
		for down := range uint(1) << members { // a bit for each
			var h health
			for i := range members + 2 {
				m := oldMachine(fmt.Sprint("m", i)).Machine
				m.Member = i < members
				if isDown := down>>i&1 == 1; isDown && i%2 == 0 {
					m.State = api.StateDead
				} else if isDown {
					m.MemberFault = "disk full"
				}
				h.machines = append(h.machines, m)
			}
			for i, m := range h.machines {
				during := (down | 1<<i) % (1 << members)
				isUnavoidable := members <= 2 && down == 0
				want := during == down || 2*bits.OnesCount(during) < members || isUnavoidable
				if err := h.canSpare(machine{Machine: m}); (err == nil) != want {
					t.Fatalf("%d control machines, %b down, restart of m%d: %v", members, down, i, err)
				}
			}
		}
	}
}
