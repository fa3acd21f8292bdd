package usagehistory

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit"
)

type readings = map[unit.Name]Reading

// record runs a Recorder in a bubble. read gets the time since its start, and returns nil for a
// machine without units.
func record(t *testing.T, read func(now time.Duration) (readings, error)) *Recorder {
	begun, added := time.Now(), make(chan struct{}, 1)
	added <- struct{}{}
	r := New(Config{Added: added, Log: slog.New(slog.DiscardHandler), Foreign: func(name unit.Name) bool { return name == "ssh.service" },
		Read: func(context.Context) (readings, bool, error) {
			running, err := read(time.Since(begun))
			return running, running != nil, err
		}})
	go r.Run(t.Context())
	return r
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func all() monitorcalls.UsageQuery {
	return monitorcalls.UsageQuery{Since: monitorcalls.UsageKept, SamplesEach: 1e6, SamplesTotal: 1e6}
}

// describe gives each sample as span, CPUs and memory.
func describe(past monitorcalls.UsageHistory) string {
	var words []string
	for _, series := range past.Series {
		words = append(words, string(series.Unit))
		for _, s := range series.Samples {
			words = append(words, fmt.Sprintf("%v/%.2f/%d", s.Span, s.CPUs, s.Memory))
		}
	}
	return strings.Join(append(words, past.Missing...), " ")
}

func TestSamples(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		name    string
		reading func(now time.Duration) Reading // zero: it does not run
		want    string
	}{
		{"an old counter is no spike", func(now time.Duration) Reading { return Reading{1, time.Hour + now/2, 7} },
			"1s/0.50/7 9s/0.50/7 10s/0.50/7 10s/0.50/7"},
		{"a restart resets the counter", func(now time.Duration) Reading {
			if now < 25*s {
				return Reading{1, time.Hour + now, 7}
			}
			return Reading{2, now - 25*s, 3}
		}, "1s/1.00/7 9s/1.00/7 10s/0.50/3 10s/1.00/3"},
		{"a new counter may be higher than the old one", func(now time.Duration) Reading { return Reading{uint64(now), 1*s + now/100, 7} },
			"1s/1.11/7 9s/0.13/7 10s/0.13/7 10s/0.14/7"},
		{"a counter that falls is no spike", func(now time.Duration) Reading { return Reading{1, time.Hour - now, 7} },
			"1s/0.00/7 9s/0.00/7 10s/0.00/7 10s/0.00/7"},
		{"a stop leaves a gap", func(now time.Duration) Reading {
			if now == 20*s {
				return Reading{}
			}
			return Reading{1, now, 7}
		}, "1s/1.00/7 1s/1.00/7 9s/1.00/7"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := record(t, func(now time.Duration) (readings, error) {
					if c.reading(now) == (Reading{}) {
						return readings{}, nil
					}
					return readings{"web": c.reading(now), "ssh.service": {9, now, 1}}, nil
				})
				pass(45 * s)
				if got := describe(r.Past(all())); got != "web "+c.want {
					t.Errorf("got %s\nwant web %s", got, c.want)
				}
			})
		})
	}
}

func TestADayFitsAndKeepsMeansAndPeaks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := record(t, func(now time.Duration) (readings, error) {
			reading := Reading{1, now / 4, 1000}
			if now >= 60*time.Hour {
				reading.CPU += 10 * time.Second
			}
			if now == 60*time.Hour || now == time.Hour {
				reading.Memory = uint64(100_000 - now/time.Hour)
			}
			return readings{"web": reading}, nil
		})
		pass(72*time.Hour + time.Second)
		kept := r.series["web"]
		if size := (cap(kept.fine) + cap(kept.coarse)) * int(unsafe.Sizeof(point{})); size > 18<<10 {
			t.Errorf("a unit takes %d bytes", size)
		}
		samples := r.Past(all()).Series[0].Samples
		for i, s := range samples[1:] {
			if !s.Time.Add(-s.Span).Equal(samples[i].Time) {
				t.Fatalf("%+v does not follow %+v", s, samples[i])
			}
		}
		q := all()
		q.SamplesEach = 1
		day := r.Past(q).Series[0].Samples[0]
		if (day.Span-monitorcalls.UsageKept).Abs() > coarseEach || math.Abs(day.CPUs-0.25) > 0.001 || day.CPUsPeak != 1.25 || day.Memory != 99_940 || day.MemoryMean != 1011 {
			t.Errorf("the day: %+v", day)
		}
		q.Since = time.Hour
		if got := describe(r.Past(q)); got != "web 1h0m0s/0.25/1000" {
			t.Errorf("the last hour: %s", got)
		}
	})
}

func TestMachineWithoutUnitsReadsNothingAndForgetsAfterADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lastRead time.Duration
		r := record(t, func(now time.Duration) (readings, error) {
			if lastRead = now; now > 15*time.Second {
				return nil, nil
			}
			return readings{"web": {1, now, 7}}, nil
		})
		pass(23 * time.Hour)
		if got := describe(r.Past(all())); got != "web 1s/1.00/7" || lastRead != 20*time.Second {
			t.Errorf("%s; last read at %v", got, lastRead)
		}
		if pass(2 * time.Hour); len(r.series) > 0 {
			t.Errorf("it still has %v", r.series)
		}
	})
}

func TestQuerySelects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := record(t, func(now time.Duration) (readings, error) {
			if now > 40*time.Second {
				return nil, errors.New("no cgroups")
			}
			return readings{"a": {1, now, 1}, "b": {2, 0, 2}}, nil
		})
		pass(40 * time.Second)
		for want, change := range map[string]func(*monitorcalls.UsageQuery){
			"b 10s/0.00/2": func(q *monitorcalls.UsageQuery) { q.Since, q.Globs = 5*time.Second, []string{"[b-z]*"} },
			"a 10s/1.00/1": func(q *monitorcalls.UsageQuery) {
				q.Owned = map[unit.Name]time.Duration{"a": 19500 * time.Millisecond}
			},
			"a 30s/1.00/1 b 30s/0.00/2":                                       func(q *monitorcalls.UsageQuery) { q.SamplesTotal = 3 },
			"a 30s/1.00/1 only 1 of its 2 units are listed; name fewer units": func(q *monitorcalls.UsageQuery) { q.SamplesTotal = 1 },
			"": func(q *monitorcalls.UsageQuery) { q.Owned = map[unit.Name]time.Duration{"a": time.Second} },
		} {
			q := all()
			if change(&q); describe(r.Past(q)) != want {
				t.Errorf("%+v: got %s\nwant %s", q, describe(r.Past(q)), want)
			}
		}
		if pass(fineEach); !strings.HasSuffix(describe(r.Past(all())), "it takes no samples: no cgroups") {
			t.Errorf("after a failure: %s", describe(r.Past(all())))
		}
	})
}

func TestFullRecorderForgetsStoppedUnitsOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := record(t, func(now time.Duration) (readings, error) {
			running := readings{}
			for i := range unitsMax {
				running[unit.Name(fmt.Sprint("u", i))] = Reading{1, 0, 1}
			}
			if now >= 20*time.Second {
				running["new"] = Reading{1, 0, 1}
			}
			if now >= 30*time.Second {
				delete(running, "u7")
			}
			return running, nil
		})
		q := all()
		q.Globs, q.SamplesEach = []string{"new", "u7"}, 1
		pass(25 * time.Second)
		if got := describe(r.Past(q)); got != "u7 10s/0.00/1 it records only 2000 of its units" {
			t.Errorf("while all run: %s", got)
		}
		pass(10 * time.Second)
		if got := describe(r.Past(q)); got != "new 9s/0.00/1" {
			t.Errorf("after one has stopped: %s", got)
		}
	})
}
