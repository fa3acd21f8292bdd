package agent

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestTimerEachSecondIsWrittenNowAndThen counts what a busy timer costs the registry.
func TestTimerEachSecondIsWrittenNowAndThen(t *testing.T) {
	const timer = unit.Name("web.timer")
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.assign(timer, "", registry.Target_LAUNCHED, 1)
		w.settle()
		elapse := func() time.Time {
			w.manager.mu.Lock()
			defer w.manager.mu.Unlock()
			now := time.Now()
			w.manager.units[timer].LastTrigger, w.manager.units[timer].NextTrigger = now, now.Add(time.Second)
			w.manager.note(timer)
			return now
		}
		read := func() (*registry.Observed, registry.Record) {
			o, rec, err := readRecord[registry.Observed](t.Context(), w.store, registry.ObservedKey(me, timer))
			must(t, err)
			return o, rec
		}
		last := elapse()
		w.settle()
		if o, _ := read(); o.LastTriggerUnixUs != last.UnixMicro() || o.NextTriggerUnixUs != last.Add(time.Second).UnixMicro() {
			t.Errorf("the first time is told as %v", o)
		}
		writes, before := 0, registry.Revision(0)
		for range 600 {
			last = elapse()
			w.settle()
			o, rec := read()
			if rec.Modified != before {
				writes, before = writes+1, rec.Modified
			}
			if behind := last.Sub(time.UnixMicro(o.LastTriggerUnixUs)); behind > 10*time.Second {
				t.Fatalf("the report is %v behind", behind)
			}
		}
		if writes > 10*(throttleBurst+1) {
			t.Errorf("%d writes in ten minutes", writes)
		}
		_ = w.stop()
		if o, _ := read(); o.LastTriggerUnixUs != last.UnixMicro() {
			t.Error("the last time isn't told as clusterd stops")
		}
	})
}
