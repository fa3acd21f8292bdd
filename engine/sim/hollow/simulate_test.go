package hollow

import (
	"context"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/advice"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// BenchmarkScaleSimulate asks a leader what the loss of a tenth of its machines would do,
// and measures for how long it can't do its own work meanwhile. For comparison it measures
// the same for an equally long time without a question, and with the leader's own index.
// Nobody should wait for more than 50 ms.
func BenchmarkScaleSimulate(b *testing.B) {
	machines, units := machinesMax(), unitsMax()
	c := newControl(b, units)
	c.register(machines)
	leader, resign := c.engine("c", c.store, engine.Timing{})
	defer resign()
	c.write(c.wanted(0, units)...)
	waitFor(c, "units placed", units, 10*time.Minute, func() int { return c.count(registry.AssignmentsPrefix) })
	var lost []registry.MachineID
	for i := range machines / 10 {
		lost = append(lost, machineID(i))
	}
	t := newTable("while\ttook\tthe leader was held: longest\tp99")
	during := func(what string, f func()) (longest time.Duration) {
		ctx, cancel := context.WithCancel(b.Context())
		done := make(chan []time.Duration)
		go func() {
			var held []time.Duration
			for ctx.Err() == nil {
				begun := time.Now()
				_ = leader.Inspect(context.Background(), func(*placement.Cluster) {})
				held = append(held, time.Since(begun))
				time.Sleep(time.Millisecond)
			}
			done <- held
		}()
		begun := time.Now()
		f()
		took := time.Since(begun)
		cancel()
		held := <-done
		longest = quantile(held, 1)
		t.row("%s\t%v\t%v\t%v", what, took.Round(time.Millisecond), longest.Round(time.Millisecond/10), quantile(held, 0.99).Round(time.Millisecond/10))
		return longest
	}
	begun := time.Now()
	held := during("it is asked", func() {
		p, err := advice.Foresee(b.Context(), leader, api.Foreseen{Lose: lost})
		check(b, err)
		if want := units / 10; len(p.Moves) < want/2 || len(p.Moves) > 2*want {
			b.Errorf("%d units would move, want about %d", len(p.Moves), want)
		}
	})
	took := time.Since(begun)
	during("nobody asks", func() { time.Sleep(took) })
	during("its own index is used", func() {
		check(b, leader.Inspect(b.Context(), func(all *placement.Cluster) { all.Simulate(placement.Scenario{Lose: lost}) }))
	})
	t.print(b)
	b.ReportMetric(float64(held.Microseconds())/1000, "ms-held")
}
