package agent

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func TestJobWhoseStartWasNotAnsweredRunsOnce(t *testing.T) {
	for name, tt := range map[string]struct {
		finishedAfter time.Duration // the first request
		journalErr    error
		generation    uint64
		want          string
	}{
		"it has run":                  {500 * time.Millisecond, nil, 1, ""},
		"only an earlier run has":     {-time.Millisecond, nil, 1, "start web.service"},
		"the clock was set back":      {time.Hour, nil, 1, "start web.service"},
		"the journal can't be read":   {500 * time.Millisecond, errors.New("damaged"), 1, "start web.service"},
		"another run is ordered, too": {500 * time.Millisecond, nil, 2, "start web.service"},
	} {
		t.Run(name, func(t *testing.T) {
			withAgent(t, func(t *testing.T, w *world) {
				const job = "job\nType=oneshot"
				w.manager.mu.Lock()
				w.manager.refuses = "start"
				w.manager.mu.Unlock()
				w.assign(web, job, registry.Target_LAUNCHED, 1)
				asked := time.Now()
				w.settle()
				_ = w.stop()
				w.manager.took()
				w.manager.refuses = ""
				w.manager.finished = asked.Add(tt.finishedAfter)
				w.manager.journalErr = tt.journalErr
				w.assign(web, job, registry.Target_LAUNCHED, tt.generation)
				w.start()
				w.want("afterwards", w.manager.took(), tt.want)
				if e, _ := w.running.ledger.get(web); e.Done != tt.generation || e.Begun != e.Done || e.Asked != nil {
					t.Errorf("the ledger has %+v", e)
				}
			})
		})
	}
}

func TestWarningPrecedesAPossibleSecondRun(t *testing.T) {
	for _, journalErr := range []error{nil, errors.New("damaged")} {
		var log strings.Builder
		x := executor{Config: &Config{
			Log:          slog.New(slog.NewTextHandler(&log, nil)),
			LastFinished: func(context.Context, unit.Name) (time.Time, error) { return time.Time{}, journalErr },
		}}
		asked := entry{Unit: web, Asked: &askedStart{Generation: 1, At: time.Now()}}
		if x.hasRunUnanswered(t.Context(), asked, Desired{Generation: 1}) || !strings.Contains(log.String(), "level=WARN") {
			t.Errorf("with the journal's error %v, the log is %q", journalErr, log.String())
		}
	}
}

// A success in the journal may be that of the run which the restart was to end.
func TestUnansweredRestartOfAJobIsRepeatedWithAWarning(t *testing.T) {
	for _, second := range []Verb{Start, Restart} {
		inWorld(t, func(t *testing.T, w *world) {
			var log strings.Builder
			x := w.agent().executor
			x.Log = slog.New(slog.NewTextHandler(&log, nil))
			file, err := unit.Parse(string(web), []byte("[Service]\nType=oneshot\nExecStart=/bin/true\n"))
			must(t, err)
			job := &task{unit: hook.Unit{Name: web}}
			job.unit.File = file
			step := Action{Verb: Restart, Unit: web, Desired: Desired{Generation: 2}}
			must(t, x.ledger.put(entry{Unit: web}))
			w.manager.refuses = "restart"
			if x.start(t.Context(), job, step, entry{Unit: web}) == nil || log.Len() > 0 {
				t.Fatalf("the first attempt was answered, or logged %q", log.String())
			}
			w.manager.refuses = ""
			w.manager.finished = <-time.After(time.Second)
			step.Verb = second
			saved, _ := x.ledger.get(web)
			must(t, x.start(t.Context(), job, step, saved))
			w.want("the second attempt", w.manager.took(), step.String())
			if !strings.Contains(log.String(), "level=WARN") {
				t.Errorf("%s without a warning", step)
			}
		})
	}
}

func TestRefusedStartCountsAsAnswered(t *testing.T) {
	l, err := openLedger(t.TempDir())
	must(t, err)
	must(t, l.put(entry{Unit: web, Asked: &askedStart{Generation: 1, At: time.Now()}}))
	x := executor{ledger: l}
	x.notBegun(web)
	if e, _ := l.get(web); e.Asked != nil {
		t.Errorf("the ledger has %+v", e)
	}
}

const oneshot = "job\nType=oneshot"

// stopDuringStart ends the agent after the start of a job, in generation 1, has got no answer.
func (w *world) stopDuringStart(restart uint64) {
	w.manager.refuse("start")
	w.put(registry.AssignmentKey(me, web), &registry.Assignment{
		File: string(w.file(oneshot)), Target: registry.Target_LAUNCHED, Generation: 1, RestartGeneration: restart,
	})
	w.settle()
	_ = w.stop()
	w.manager.took()
	w.manager.refuse("")
}

// A start that waits for another unit doesn't show in the job's state.
func TestUnansweredStartIsCancelled(t *testing.T) {
	for target, want := range map[registry.Target]string{
		registry.Target_LOADED: "stop web.service",
		registry.Target_GONE:   "stop web.service; remove web.service",
	} {
		withAgent(t, func(t *testing.T, w *world) {
			w.stopDuringStart(0)
			w.assign(web, oneshot, target, 2)
			w.start()
			w.want(target.String(), w.manager.took(), want)
		})
	}
}

// A new start would run the job again if it ended just before.
func TestUnansweredStartOfARunningJobIsJoined(t *testing.T) {
	for _, restart := range []uint64{0, 1} {
		withAgent(t, func(t *testing.T, w *world) {
			w.stopDuringStart(restart)
			w.manager.set(web, "activating", "start")
			w.start()
			if took := w.manager.took(); took != "start web.service" || w.manager.joins != 1 {
				t.Errorf("restart %d: got %q with %d joins, want one start that joins", restart, took, w.manager.joins)
			}
		})
	}
}

func TestJobThatMovesAfterAnUnansweredStartKeepsItsSuccess(t *testing.T) {
	for finishedAgo, want := range map[time.Duration]string{0: "success", time.Hour: ""} {
		withAgent(t, func(t *testing.T, w *world) {
			w.stopDuringStart(0)
			w.manager.finished = time.Now().Add(-finishedAgo)
			w.assign(web, oneshot, registry.Target_GONE, 1)
			w.start()
			w.want("the report", w.observed(web), "gone generation 1")
			o, _, err := readRecord[registry.Observed](t.Context(), w.store, registry.ObservedKey(me, web))
			must(t, err)
			w.want("the result", o.GetResult(), want)
		})
	}
}
