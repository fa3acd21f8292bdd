package backoff

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPausesDoubleUpToTheLimit(t *testing.T) {
	for want, b := range map[string]Backoff{
		"[100ms 200ms 400ms 800ms 1.6s 3.2s 5s 5s]": {},
		"[1s 2s 4s 8s 16s 32s 1m0s 1m0s]":           {First: time.Second, Max: time.Minute},
		"[1s 1s 1s 1s 1s 1s 1s 1s]":                 {First: time.Minute, Max: time.Second},
	} {
		b.NoJitter = true
		for _, when := range []string{"at first", "after a reset"} {
			var got []time.Duration
			for range 8 {
				got = append(got, b.Next())
			}
			if fmt.Sprint(got) != want {
				t.Errorf("%s: %v, want %s", when, got, want)
			}
			b.Reset()
		}
	}
}

// jitteredWaits returns how long 1,000 waits take in a simulation.
func jitteredWaits(t *testing.T) (waits []time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		var b Backoff
		for range 1000 {
			began, full := time.Now(), b.Peek()
			b.Wait(t.Context())
			took := time.Since(began)
			if took < full/2 || took > full {
				t.Fatalf("a pause of %v took %v", full, took)
			}
			waits = append(waits, took)
		}
	})
	return waits
}

func TestJitterUsesItsWholeRange(t *testing.T) {
	atLimit := jitteredWaits(t)[10:]
	if least, most := slices.Min(atLimit), slices.Max(atLimit); least > 2600*time.Millisecond || most < 4900*time.Millisecond {
		t.Errorf("pauses of 5s took %v to %v", least, most)
	}
}

func TestASimulationGetsTheSameJitterEachTime(t *testing.T) {
	if first, second := jitteredWaits(t), jitteredWaits(t); !slices.Equal(first, second) {
		t.Errorf("%v, then %v", first[:5], second[:5])
	}
}

func TestRandomOfAnEmptyRangeIsZero(t *testing.T) {
	for _, d := range []time.Duration{-time.Second, 0, 1} {
		if got := Random(d); got != 0 {
			t.Errorf("Random(%v) = %v", d, got)
		}
	}
}

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		got := fmt.Sprint(Sleep(ctx, 0), Sleep(ctx, time.Second), Sleep(ctx, time.Hour), Sleep(ctx, 0), time.Since(began))
		if want := "true true false false 1m0s"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
	})
}

func TestLoopsWakeTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var got []time.Duration
		for _, work := range []time.Duration{300 * time.Millisecond, 0, 1500 * time.Millisecond} {
			time.Sleep(work)
			SleepToNext(t.Context(), time.Second)
			got = append(got, time.Since(began))
		}
		if want := "[1s 2s 4s]"; fmt.Sprint(got) != want {
			t.Errorf("woke after %v, want %s", got, want)
		}
	})
}
