package idle

import (
	"context"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestWhatIsReleased(t *testing.T) {
	const mib = 1 << 20
	all := release{garbage: true, pools: true, code: true}
	for _, c := range []struct {
		name string
		mib  heap
		want release
	}{
		{"everything after the start", heap{allocated: 1}, all},
		{"nothing during work", heap{allocated: 90, previous: 50, released: 10}, release{}},
		{"nothing for little garbage", heap{allocated: 11, previous: 11, released: 10}, release{}},
		{"no code for heartbeats", heap{allocated: 13, previous: 13, released: 10}, release{garbage: true}},
		{"nor with a large heap", heap{allocated: 36, previous: 36, released: 10, live: 100}, release{garbage: true}},
		{"code after work", heap{allocated: 20, previous: 20, released: 10}, release{garbage: true, code: true}},
		{"everything after a burst", heap{allocated: 90, previous: 89, released: 10}, all},
	} {
		h := heap{c.mib.allocated * mib, c.mib.previous * mib, c.mib.released * mib, c.mib.live * mib}
		if got := h.plan(); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestProcessorsFollowTheWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Int64
		var isResting atomic.Bool
		p := NewProcessors()
		p.used = func() time.Duration { return time.Duration(used.Load()) }
		p.setRest = isResting.Store
		expect := func(when string, want bool) {
			t.Helper()
			synctest.Wait()
			if got := isResting.Load(); got != want {
				t.Fatalf("%s: at rest is %v, want %v", when, got, want)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go p.Run(ctx)
		time.Sleep(loadEvery / 2)
		expect("at the start", false)
		time.Sleep(2 * loadEvery)
		expect("without work", true)
		for range 5 {
			p.Wake()
			expect("on announced work", false)
			time.Sleep(loadEvery)
			expect("a second later", false)
		}
		time.Sleep(3 * loadEvery)
		expect("after announced work", true)
		for range 5 {
			used.Add(int64(2 * restingTime))
			time.Sleep(loadEvery)
			expect("under load", false)
		}
		time.Sleep(3 * loadEvery)
		expect("after load", true)
		cancel()
		expect("at the end", false)
	})
}

func TestOneMajorPageFaultEndsTheRest(t *testing.T) {
	if busy := busyTimeOf(syscall.Rusage{Majflt: 1}); busy <= restingTime {
		t.Errorf("it counts as %v", busy)
	}
}

func TestRestKeepsTheOperatorsChoice(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	t.Setenv("GOMAXPROCS", "3")
	setRest(true)
	if n := runtime.GOMAXPROCS(0); n != 3 {
		t.Errorf("with GOMAXPROCS=3, the process rests on %d processors", n)
	}
	t.Setenv("GOMAXPROCS", "")
	setRest(true)
	if n := runtime.GOMAXPROCS(0); n != 1 {
		t.Errorf("the process rests on %d processors", n)
	}
}
