package continuity

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelayDoublesUpToAMinute(t *testing.T) {
	s := Settings{PromptRestarts: 7}
	exit := Exit{At: time.Now(), Result: "exit-code"}
	var c Crashes
	var pauses []time.Duration
	for range 100 {
		c = c.After(s, exit, time.Second)
		pauses = append(pauses, c.Remaining(s, exit.At.Add(5*time.Second)))
	}
	if got := fmt.Sprint(pauses[5:12], pauses[99]); got != "[0s 0s 7.8s 20.6s 46.2s 55s 55s] 55s" {
		t.Errorf("the pauses after RestartSec=5 are %s", got)
	}
	if got := c.Remaining(s, exit.At.Add(-time.Hour)); got != time.Minute {
		t.Errorf("with the clock set back, the pause is %s", got)
	}
	for why, next := range map[string]Crashes{
		"a steady run":        c.After(s, exit, SteadyRun),
		"a success":           c.After(s, Exit{Result: "success"}, 0),
		"a stop in the pause": Crashes{Count: 9, PausedPID: 1}.After(s, exit, 0),
	} {
		if next.Count != 0 {
			t.Errorf("%s leaves %d crashes", why, next.Count)
		}
	}
}

func TestPauseEndsWhenCrashesAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		d := Dir(t.TempDir())
		must(d.SetSettings("a.service", Settings{}))
		must(d.SetCrashes("a.service", Crashes{Count: 9}))
		check := func(waiting func(), length time.Duration, left Crashes) {
			t.Helper()
			began := time.Now()
			must(d.Pause("a.service", time.Minute, true, waiting))
			if got := d.Crashes("a.service"); time.Since(began) != length || got != left {
				t.Errorf("it took %s and left %+v; want %s and %+v", time.Since(began), got, length, left)
			}
		}
		check(func() {}, time.Minute, Crashes{Count: 9})
		check(func() { must(d.ForgetCrashes("a.service")) }, pollInterval, Crashes{})
	})
}
