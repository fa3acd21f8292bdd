package store

import (
	"errors"
	"io/fs"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/clusterd/clusterd/unit/container/health"
)

func TestHealthIsKept(t *testing.T) {
	d := New(t.TempDir(), t.TempDir())
	c := &Container{Record: Record{Name: "web", ID: "a"}}
	if _, err := d.Health().Read(c); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("none is there: %v", err)
	}
	at := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	want := &Health{
		ID: "a", Unit: "web.service", Because: "exit 1: two\nlines", Checker: Live{PID: 7, Start: 8},
		State: health.State{
			Status: health.Unhealthy, Streak: 3, Startup: true, Passed: 4, Failed: 5,
			Log: []health.Result{{Start: at, End: at.Add(time.Second), Exit: health.TimedOut, Output: "\x00\n"}, {Start: at, End: at}},
		},
	}
	set := func() {
		t.Helper()
		must(t, d.Health().Write("web", want))
		if got, err := d.Health().Read(c); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%v\ngot  %+v\nwant %+v", err, got, want)
		}
	}
	set()
	before, err := os.Stat(d.Health().newsFile("web"))
	must(t, err)
	want.Streak++
	set()
	if after, err := os.Stat(d.Health().newsFile("web")); err != nil || !os.SameFile(before, after) {
		t.Errorf("one more failure is nothing new, and those who follow it are woken: %v", err)
	}
	if _, err := d.Health().Read(&Container{Record: Record{Name: "web", ID: "b"}}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the next container of that name has none: %v", err)
	}
	// The next one's first word comes before it has results.
	want = &Health{ID: "b", State: health.State{Status: health.Starting}}
	c.ID = "b"
	set()
}
