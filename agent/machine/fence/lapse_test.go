package fence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit"
)

func TestAFenceHasACauseAndADuration(t *testing.T) {
	// "runs", "beats" and "stalls" take 16 s, and the deadline is 10 s after a heartbeat.
	for story, want := range map[string]string{
		"runs ended feed revived":                               "[db.service] no-answer 6s",
		"stalls ended feed revived":                             "[db.service] stalled 6s",
		"stalls ended restart feed revived":                     "[db.service] stopped 6s",
		"runs ended left feed settled":                          "[db.service] no-answer 6s",
		"stalls ended old-answer revived runs feed":             "[db.service] stalled 22s",
		"ended feed revived":                                    "[db.service] watchdog 0s",
		"stalls ended feed revived runs ended feed revived":     "[db.service] stalled 6s; [db.service] no-answer 6s",
		"runs ended feed revived beats ended feed revived feed": "[db.service] no-answer 6s; [db.service] watchdog 0s",
		"left runs ended feed settled":                          "",
	} {
		const start, second = Moment(time.Hour), Moment(time.Second)
		dir, now := t.TempDir(), start
		var s *Switch
		var got []string
		for _, step := range strings.Fields("restart feed allowed " + story) {
			var err error
			switch step {
			case "restart":
				if s, err = New(dir, dir, 5*time.Second, time.Hour); err == nil {
					s.Clock = func() (Moment, error) { return now, nil }
				}
			case "allowed":
				err = s.Allow("db.service", Permit{Binding: ToMachine}, true, func() error { return nil })
				s.Running()
			case "runs":
				for range 16 {
					now += second
					s.Running()
				}
			case "beats":
				for range 16 {
					now += second
					err = errors.Join(err, s.Feed(1, now))
				}
			case "stalls":
				now += 16 * second
			case "ended":
				err = os.WriteFile(EndedFile(dir), nil, 0o644)
			case "feed":
				err = s.Feed(1, now)
			case "old-answer":
				err = s.Feed(1, start+second)
			case "left":
				err = s.Forbid("db.service")
			case "revived":
				s.NoteStopped("db.service")
				fallthrough
			case "settled":
				err = s.Settle()
			}
			if err != nil {
				t.Fatal(story, err)
			}
			if f := s.Conclude(); len(f.Units) > 0 {
				got = append(got, fmt.Sprintf("%v %s %v", f.Units, f.Cause, f.Duration))
			}
		}
		if got := strings.Join(got, "; "); got != want {
			t.Errorf("%s: %q, want %q", story, got, want)
		}
	}
}

func TestReportsWaitForAControlMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		back, arrived := time.Now().Add(time.Minute), make(chan int, 9)
		r := NewReporter(func(_ context.Context, f calls.Fence) error {
			switch {
			case time.Now().Before(back):
				return registry.ErrNoAnswer
			case f.Cause == calls.FenceWatchdog:
				return errors.New("always refused")
			}
			arrived <- len(f.Units)
			return nil
		}, slog.New(slog.DiscardHandler))
		go r.Run(t.Context())
		r.Report(calls.Fence{Units: make([]unit.Name, calls.FencedUnitsMax+1)})
		r.Report(calls.Fence{Units: make([]unit.Name, 2), Cause: calls.FenceWatchdog})
		r.Report(calls.Fence{Units: make([]unit.Name, 3)})
		if got := fmt.Sprint(<-arrived, <-arrived, <-arrived); got != "1000 1 3" {
			t.Errorf("units of the reports: %s", got)
		}
	})
}
