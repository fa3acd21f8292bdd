package agent

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
)

func TestTimingsOfRuns(t *testing.T) {
	var measured timings
	for _, step := range []struct {
		sub                  string
		restarts             uint32
		start, since, wantMs int64
	}{
		{"running", 1, 100, 100, 0},
		{"running", 2, 103, 103, 3000},
		{"auto-restart", 2, 103, 105, 2000},
		{"auto-restart", 3, 165, 105, 2000},
		{"start", 3, 165, 165, 2000},
		{"running", 3, 166, 166, 2000},
	} {
		o := &registry.Observed{}
		s := Status{Sub: step.sub, Restarts: step.restarts, MainStart: time.Unix(step.start, 0)}
		s.Since = time.Unix(step.since, 0)
		measured.annotate(o, s, s.Since)
		if o.PreviousRunMs != step.wantMs {
			t.Errorf("%+v: got %d ms", step, o.PreviousRunMs)
		}
	}
}

func TestOnlyALastingRunThatSucceedsIsRepeated(t *testing.T) {
	var measured timings
	for _, step := range []struct {
		sub, previousResult string
		restarts            uint32
		start, since        int64
		want                bool
	}{
		{"running", "", 0, 100, 100, false},
		{"running", "success", 1, 145, 145, true},
		{"auto-restart", "success", 1, 145, 190, true},
		{"running", "success", 2, 200, 200, true},
		{"auto-restart", "exit-code", 2, 200, 245, false},
		{"running", "exit-code", 3, 250, 250, false},
		{"auto-restart", "success", 3, 250, 251, false},
		{"running", "success", 4, 311, 311, false},
		{"auto-restart", "success", 4, 311, 400, true},
		{"auto-restart", "exit-code", 5, 311, 405, false}, // ExecStartPre= has failed
	} {
		o := &registry.Observed{}
		s := Status{Sub: step.sub, Restarts: step.restarts, PreviousResult: step.previousResult}
		s.MainStart = time.Unix(step.start, 0)
		s.Since = time.Unix(step.since, 0)
		if measured.annotate(o, s, s.Since); o.Repeats != step.want {
			t.Errorf("%+v: got %v", step, o.Repeats)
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

func TestTimingsOutlastClusterd(t *testing.T) {
	then := time.Unix(1e9, 0)
	want := &Desired{Target: registry.Target_LAUNCHED}
	report := func(measured *timings, s Status, now time.Time) *registry.Observed {
		o := &registry.Observed{Active: s.Active, Sub: s.Sub, MainStartUnixUs: micros(s.MainStart), OomKills: s.OOMKills}
		measured.annotate(o, s, now)
		measured.noteDeath(o, want, now)
		return o
	}
	for _, active := range []string{"active", "inactive"} {
		var first, second timings
		report(&first, Status{Active: "active", MainStart: then, OOMKills: 1, LastOOM: then}, then)
		later := then.Add(3 * time.Second)
		s := Status{Active: active, Restarts: 7, MainStart: later, OOMKills: 2, LastOOM: later}
		before := report(&first, s, later)
		isMeasured := before.PreviousRunMs == 3000 && before.OomPauseMs == 3000
		if !isMeasured || (before.DeadSinceUnixUs != 0) != (active == "inactive") {
			t.Errorf("%s: the first clusterd reports %v", active, before)
		}
		second.resume(before)
		s.LastOOM = then.Add(time.Hour) // when the next clusterd has read the count
		if after := report(&second, s, s.LastOOM); !proto.Equal(before, after) {
			t.Errorf("%s: the report was %v, and is %v", active, before, after)
		}
	}
}

func TestKillsForMemoryRepeat(t *testing.T) {
	var kills memoryKills
	for _, step := range []struct {
		name    string
		count   uint32
		minute  int64
		pauseMs int64
	}{
		{"one kill", 1, 0, 0},
		{"another one, a day later", 2, 1440, 0},
		{"a third one soon", 3, 1445, 300_000},
		{"the longest pause counts", 4, 1446, 300_000},
		{"a new version", 0, 1447, 0},
		{"two at once", 2, 1448, 1},
	} {
		kills = kills.after(step.count, time.Unix(1e9+60*step.minute, 0))
		if got := kills.pause.Milliseconds(); got != step.pauseMs {
			t.Errorf("%s: the pause is %d ms, want %d", step.name, got, step.pauseMs)
		}
	}
}
