package schedule

import (
	"cmp"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// at is a time of the day that all tests happen on.
func at(clock string) int64 {
	t, err := time.Parse(time.DateTime, "2030-05-04 "+clock+":00")
	if err != nil {
		panic(err)
	}
	return t.UnixMicro()
}

func describe(s Start) string {
	text := strings.NewReplacer("[Timer]\nPersistent=yes\n", "drop-in ", "2030-05-04 ", "", ":00.000000 UTC", "", "\n", " ").Replace(s.DropIn)
	if !s.Stamp.IsZero() {
		text += "stamp " + s.Stamp.UTC().Format(time.TimeOnly)
	}
	if s.Alone {
		text += " alone"
	}
	return cmp.Or(text, "as it is")
}

func TestNewScheduleFindsNoRunInThePast(t *testing.T) {
	for _, c := range []struct {
		name, lines, due, want string
	}{
		{"the old time has had its run", "OnCalendar=10:00\nPersistent=yes", "23:00", "stamp 12:00:00"},
		{"the old time was missed", "OnCalendar=13:00\nPersistent=yes", "11:00", "drop-in OnCalendar=11:59 stamp 11:58:59"},
		{"by a timer that makes up for nothing", "OnCalendar=13:00", "11:00", "as it is"},
		{"the boot has had its run", "OnCalendar=10:00\nOnBootSec=1", "23:00", "drop-in stamp 12:00:00"},
		{"the timer requires its service", "OnCalendar=10:00\n[Unit]\nRequires=a.service", "23:00", " alone"},
	} {
		f, err := unit.Parse("a.timer", []byte("[Timer]\n"+c.lines+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		ran := at("09:00")
		was := &registry.TimerState{
			Generation: 1, SinceUnixUs: at("08:00"), Schedule: "old", DueUnixUs: at(c.due),
			CoveredUnixUs: ran, TriggeredUnixUs: ran, StartedUnixUs: ran, EndedUnixUs: ran,
		}
		start := Resume(f.Timer("a.timer"), was, 2, false, time.UnixMicro(at("12:00")))
		if got := describe(start); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		if merged := registry.MergeTimers(was, start.State); merged.Schedule == was.Schedule || merged.DueUnixUs != 0 {
			t.Errorf("%s: the old schedule outlasts a merge: %v", c.name, merged)
		}
	}
}

func TestResume(t *testing.T) {
	waiting := &registry.TimerState{Generation: 1, SinceUnixUs: at("08:00"), CoveredUnixUs: at("08:00")}
	ran := registry.MergeTimers(waiting, &registry.TimerState{CoveredUnixUs: at("09:00"), TriggeredUnixUs: at("09:00"), StartedUnixUs: at("09:00"), EndedUnixUs: at("09:30")})
	interrupted := registry.MergeTimers(ran, &registry.TimerState{CoveredUnixUs: at("11:59"), TriggeredUnixUs: at("11:59"), StartedUnixUs: at("11:59")})
	byHand := registry.MergeTimers(waiting, &registry.TimerState{StartedUnixUs: at("10:00"), EndedUnixUs: at("10:10")})
	for _, c := range []struct {
		name, lines         string
		was                 *registry.TimerState
		restarted, rebooted bool
		want                string
	}{
		{name: "a first start is systemd's", lines: "OnCalendar=daily\nOnBootSec=1\nPersistent=yes", want: "as it is"},
		{name: "but no span is left for a reload to count again", lines: "OnActiveSec=0\nOnUnitActiveSec=10h", want: "drop-in OnCalendar= OnUnitActiveSec=10h OnCalendar=12:00 stamp 11:59:59"},
		{name: "or to put off", lines: "OnActiveSec=1h\nOnActiveSec=2h\nOnCalendar=daily", want: "drop-in OnCalendar= OnCalendar=daily OnCalendar=13:00 OnCalendar=14:00 stamp 12:00:00"},
		{name: "nor after an operator's restart", lines: "OnActiveSec=0", was: ran, restarted: true, want: "drop-in OnCalendar= OnCalendar=12:00 stamp 11:59:59"},
		{name: "only systemd knows when a first start's boot was", lines: "OnActiveSec=1h\nOnBootSec=1", want: "as it is"},
		{name: "a persistent timer that never elapsed counts from its start", lines: "OnCalendar=daily\nPersistent=yes", was: waiting, want: "drop-in stamp 08:00:00"},
		{name: "and otherwise from its last run", lines: "OnCalendar=daily\nPersistent=yes", was: ran, want: "drop-in stamp 09:00:00"},
		{name: "also after an operator's stop", lines: "OnCalendar=daily\nPersistent=yes", was: ran, restarted: true, want: "stamp 09:00:00"},
		{name: "another one looks back for the time of a move", lines: "OnCalendar=daily", was: ran, want: "drop-in stamp 11:49:00"},
		{name: "and for its random delay", lines: "OnCalendar=daily\nRandomizedDelaySec=1h\nAccuracySec=1s", was: ran, want: "drop-in stamp 10:49:59"},
		{name: "but not after an operator's stop", lines: "OnCalendar=daily", was: ran, restarted: true, want: "as it is"},
		{name: "an interrupted run is overdue", lines: "OnCalendar=daily", was: interrupted, want: "drop-in OnCalendar=11:58 stamp 11:57:59"},
		{name: "its interval counts from the repeat", lines: "OnUnitActiveSec=5h", was: interrupted, want: "drop-in OnCalendar=11:58 stamp 11:57:59"},
		{name: "an interval goes on", lines: "OnUnitActiveSec=5h", was: ran, want: "drop-in OnCalendar=14:00 stamp 11:49:00"},
		{name: "from the end of the run", lines: "OnUnitInactiveSec=5h", was: ran, want: "drop-in OnCalendar=14:30 stamp 11:49:00"},
		{name: "from a run by hand", lines: "OnUnitActiveSec=5h", was: byHand, want: "drop-in OnCalendar=15:00 stamp 11:49:00"},
		{name: "in a new version", lines: "OnUnitActiveSec=4h", was: ran, restarted: true, want: "drop-in OnCalendar=13:00 stamp 12:00:00"},
		{name: "an interval that is over is overdue", lines: "OnUnitActiveSec=1h", was: ran, want: "drop-in OnCalendar=11:48 stamp 11:47:59"},
		{name: "beside an interval a boot counts once", lines: "OnBootSec=1\nOnUnitActiveSec=5h", was: ran, rebooted: true, want: "drop-in OnCalendar= OnUnitActiveSec=5h OnCalendar=14:00 stamp 11:49:00"},
		{name: "an earlier run replaces the interval", lines: "OnActiveSec=1min\nOnUnitActiveSec=5h", was: ran, restarted: true, want: "drop-in OnCalendar= OnUnitActiveSec=5h OnCalendar=12:01 stamp 12:00:00"},
		{name: "a service that starts with its timer does so once", lines: "OnUnitActiveSec=5h\n[Unit]\nRequires=a@6.service", was: ran, want: "drop-in OnCalendar=14:00 stamp 11:49:00 alone"},
		{name: "unless other units have to start, too", lines: "OnUnitActiveSec=5h\n[Unit]\nWants=a@6.service b.service", was: ran, want: "drop-in OnCalendar=14:00 stamp 11:49:00"},
		{name: "spans from the start elapse once", lines: "OnActiveSec=1h\nOnActiveSec=%ih", was: ran, want: "drop-in OnCalendar= OnCalendar=14:00 stamp 11:49:00"},
		{name: "a move is no boot", lines: "OnStartupSec=1h", was: ran, want: "drop-in OnCalendar= OnCalendar=1970-01-01 00:00 stamp 11:49:00"},
		{name: "a boot's run is not lost", lines: "OnBootSec=5h", was: waiting, want: "drop-in OnCalendar= OnCalendar=13:00 stamp 11:49:00"},
		{name: "a reboot is a boot", lines: "OnBootSec=1h", was: ran, rebooted: true, want: "drop-in OnCalendar= OnCalendar=13:00 stamp 11:49:00"},
		{name: "a span past systemd's calendar", lines: "OnActiveSec=250y\nOnBootSec=infinity", was: waiting, want: "drop-in OnCalendar= OnBootSec=infinity OnCalendar=2199-01-01 00:00 stamp 11:49:00"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f, err := unit.Parse("a@6.timer", []byte("[Timer]\n"+c.lines+"\n"))
			if err != nil {
				t.Fatal(err)
			}
			generation := uint64(1)
			if c.restarted {
				generation++
			}
			if got := describe(Resume(f.Timer("a@6.timer"), c.was, generation, c.rebooted, time.UnixMicro(at("12:00")))); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func TestTracker(t *testing.T) {
	const timer = unit.Name("a.timer")
	dir := t.TempDir()
	open := func() *Tracker {
		tracker, err := Open(dir, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return tracker
	}
	tracker := open()
	if s := tracker.Observe(timer, Observation{Triggered: at("07:00")}); s != nil {
		t.Fatalf("a timer that is not tracked has the state %v", s)
	}
	tracker.Track(timer, nil, 0)
	if s := tracker.Observe(timer, Observation{Generation: 3, Changed: at("08:00")}); s.Generation != 3 || s.SinceUnixUs != at("08:00") {
		t.Errorf("a timer that was started untracked has the state %v", s)
	}
	if s := tracker.Observe(timer, Observation{Triggered: at("08:00")}); s.TriggeredUnixUs != 0 {
		t.Errorf("a stamp counts as a run: %v", s)
	}
	if s := tracker.Observe(timer, Observation{Triggered: at("09:00"), Changed: at("08:00")}); !s.Unfinished() {
		t.Errorf("a run is over before the timer is seen running: %v", s)
	}
	tracker.Observe(timer, Observation{Triggered: at("09:00"), Running: true})
	if start := tracker.Plan(timer, unit.Timer{}, 4, time.UnixMicro(at("09:05"))); start.DropIn != "" {
		t.Errorf("a timer that is restarted during a run repeats that:\n%s", start.DropIn)
	}
	tracker.Interrupt(timer, time.UnixMicro(at("09:10")))
	over := Observation{Triggered: at("09:00"), Changed: at("09:11"), ServiceStarted: at("09:01"), ServiceEnded: at("09:11")}
	if s := open().Observe(timer, over); !s.Unfinished() {
		t.Errorf("the next clusterd takes an interrupted run for done: %v", s)
	}
	tracker.Interrupt(timer, time.Time{})
	if s := tracker.Observe(timer, over); s.EndedUnixUs != at("09:11") {
		t.Errorf("a run that had ended by itself has the state %v", s)
	}
	tracker.Observe(timer, Observation{Triggered: at("09:20"), Changed: at("09:21"), HeldBack: true})
	if s := tracker.Observe(timer, Observation{Triggered: at("09:20"), Changed: at("09:21")}); !s.Unfinished() {
		t.Errorf("a run that was held back counts as done: %v", s)
	}
	if s := tracker.Observe(timer, Observation{Triggered: at("09:20"), Changed: at("09:21"), ServiceStarted: at("09:22"), ServiceEnded: at("09:23")}); s.EndedUnixUs != at("09:23") {
		t.Errorf("after the run that was held back the state is %v", s)
	}
	tracker.Track(timer, nil, at("10:00"))
	if s := tracker.Observe(timer, over); s.CoveredUnixUs != at("10:00") || s.Unfinished() {
		t.Errorf("after an untracked run the state is %v", s)
	}
	tracker.Forget(timer)
	if s := open().Observe(timer, over); s != nil {
		t.Errorf("a timer that was forgotten has the state %v", s)
	}
}
