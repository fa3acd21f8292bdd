package release

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestRetriesEndAfterTheirTime(t *testing.T) {
	const pause = 5 * time.Second
	for run, want := range map[time.Duration]uint32{time.Second: 15, 20 * time.Second: 3} {
		var loop crashLoop
		o := &registry.Observed{}
		for start := time.Unix(1e9, 0); loop.retries == 0 && o.Restarts < 100; start = start.Add(run + pause) {
			o.MainStartUnixUs = start.UnixMicro()
			o.SinceUnixUs = start.Add(run).UnixMicro()
			o.Active = "active"
			o.Sub = "running"
			if loop = loop.after("m1", o); loop.retries != 0 {
				t.Fatalf("runs of %v: run %d is given up before it has exited", run, o.Restarts)
			}
			o.Active = "activating"
			o.Sub = "auto-restart"
			loop = loop.after("m1", o)
			o.Restarts++
		}
		if restarts := o.Restarts - 1; restarts != want || loop.retries >= restarts {
			t.Errorf("runs of %v: after %d restarts it has %d retries; want the end after %d", run, restarts, loop.retries, want)
		}
	}
}
