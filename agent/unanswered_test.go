package agent

import (
	"errors"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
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
				w.manager.finished, w.manager.journalErr = asked.Add(tt.finishedAfter), tt.journalErr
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
