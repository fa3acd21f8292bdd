package agent

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
)

func TestTimingsOfRuns(t *testing.T) {
	var measured timings
	for _, step := range []struct {
		sub                  string
		start, since, wantMs int64
	}{
		{"running", 100, 100, 0},
		{"running", 103, 103, 3000},
		{"auto-restart", 103, 105, 2000},
		{"auto-restart", 165, 105, 2000},
		{"running", 165, 165, 2000},
	} {
		o := &registry.Observed{}
		s := Status{Sub: step.sub, Restarts: 1, MainStart: time.Unix(step.start, 0), Since: time.Unix(step.since, 0)}
		measured.annotate(o, s, s.Since)
		if o.PreviousRunMs != step.wantMs {
			t.Errorf("%+v: got %d ms", step, o.PreviousRunMs)
		}
	}
}

func TestDelayedStartIsAWaitWithABeginning(t *testing.T) {
	m := &managed{want: &Desired{}}
	delayed := fmt.Errorf("start: %w: its volume moves", hook.ErrDelayed)
	for i, step := range []struct {
		err  error
		want int64
	}{{delayed, 1}, {delayed, 1}, {errors.New("no such file"), 0}, {delayed, 4}} {
		m.failed(step.err)
		o := &registry.Observed{}
		o.SetCause(m.reason)
		m.timings.annotate(o, Status{}, time.UnixMicro(int64(i+1)))
		if o.WaitingSinceUnixUs != step.want {
			t.Errorf("step %d: it waits since %d, want %d", i, o.WaitingSinceUnixUs, step.want)
		}
	}
}
