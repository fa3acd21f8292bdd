package machines

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/measurement"
)

// TestAnIdleClusterWritesNothing: once all that earlier tests began has ended,
// and with a unit running.
func TestAnIdleClusterWritesNothing(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("c13.service")
	c.Ctl("start", c.File("c13.service", cluster.Sleeper("")))
	c.Eventually("5 s without a write", time.Minute, func() (string, bool) {
		all := measurement.Idle(c, []string{"m1", "m2", "m3"}, 5*time.Second)
		return fmt.Sprintf("%+v", all), all[0].Member && measurement.Most(all).Writes == 0
	})
}
