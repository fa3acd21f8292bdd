package jobs

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/engine/sim/seeds"
	"github.com/clusterd/clusterd/registry"
)

// TestLeavingJobReportsItsSuccessAtOnce drains a machine before it has reported that a job runs, so that
// the job is taken off during its run. The power fails right after the success.
func TestLeavingJobReportsItsSuccessAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const job = "work.service"
		const takes = 6300 * time.Millisecond
		c := newCluster(t, seeds.Trial{Dir: t.TempDir(), Loud: true})
		for _, other := range c.machines[1:] {
			c.put(registry.SettingsKey(other.id), registry.Encode(&registry.Settings{Cordon: true}))
		}
		time.Sleep(time.Second)
		m := c.machines[0]
		c.submit(job, registry.Target_LAUNCHED, takes)
		time.Sleep(10 * time.Millisecond)
		for _, other := range c.machines[1:] {
			c.put(registry.SettingsKey(other.id), registry.Encode(&registry.Settings{}))
		}
		c.put(registry.SettingsKey(m.id), registry.Encode(&registry.Settings{Drain: true}))
		time.Sleep(takes)
		m.powerOff()
		m.powerOn()
		time.Sleep(time.Hour)
		c.close()
		if c.runs[job] != 1 || len(c.did[job]) != 1 {
			t.Errorf("it succeeded %d times in %d runs:\n%s", len(c.did[job]), c.runs[job], c.story.String())
		}
	})
}
