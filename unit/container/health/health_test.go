package health

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

func TestParseTest(t *testing.T) {
	for _, tt := range []struct{ value, want string }{
		{"curl -f localhost || exit 1", `["CMD-SHELL" "curl -f localhost || exit 1"]`},
		{`["curl", "-f", "http:\/\/localhost\u002f"]`, `["CMD" "curl" "-f" "http://localhost/"]`},
		{`["CMD", "pg_isready", "-U", "a b"]`, `["CMD" "pg_isready" "-U" "a b"]`},
		{`["CMD-SHELL", "redis-cli ping | grep PONG"]`, `["CMD-SHELL" "redis-cli ping | grep PONG"]`},
		{`CMD ["true"]`, `["CMD" "true"]`},
		{`CMD-SHELL curl -f localhost`, `["CMD-SHELL" "curl -f localhost"]`},
		{`CMD redis-cli ping`, `["CMD" "redis-cli" "ping"]`},
		{`["true"]`, `["CMD-SHELL" "true"]`},
		{`["echo", "\ud83d\ude00"]`, `["CMD" "echo" "😀"]`},
		{`[ -f /ready ]`, `["CMD-SHELL" "[ -f /ready ]"]`},
		{"none", `["NONE"]`},
		{"NONE", `["NONE"]`},
		{`["NONE"]`, `["NONE"]`},
		{`["curl", -f]`, `not a list that can be read; write ["program", "argument"]`},
		{`[]`, "the list is empty; write a program into it"},
		{"", "is empty; write a command, or none"},
		{"CMD", "write a command after CMD"},
	} {
		words, err := ParseTest(tt.value)
		got := fmt.Sprintf("%q", words)
		if err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.value, got, tt.want)
		}
	}
}

func FuzzParseTest(f *testing.F) {
	f.Add(`["CMD", "curl", "\u0041\ud83d\ude00"]`)
	f.Add("CMD-SHELL true")
	f.Fuzz(func(t *testing.T, value string) {
		words, err := ParseTest(value)
		if err == nil && (len(words) == 0 || len(words) == 1 && words[0] != none) {
			t.Fatalf("%q gives %q", value, words)
		}
	})
}

// check makes a check of settings as flags have them.
func check(t *testing.T, settings string) Check {
	t.Helper()
	c := Check{Test: []string{program, "true"}}
	for _, s := range strings.Fields(settings) {
		name, value, _ := strings.Cut(s, "=")
		if err := c.Set(name, value); err != nil {
			t.Fatalf("%s: %v", s, err)
		}
	}
	return c
}

func TestSettings(t *testing.T) {
	got := check(t, "interval=90 timeout=5s retries=2 start-period=1m start-interval=2s startup-interval=disable startup-timeout=3s startup-retries=4 startup-success=2 max-log-count=0 max-log-size=500 on-failure=kill")
	want := Check{
		Test: got.Test, Interval: 90 * time.Second, Timeout: 5 * time.Second, Retries: 2, StartPeriod: time.Minute, StartInterval: 2 * time.Second,
		Startup: Startup{Interval: Never, Timeout: 3 * time.Second, Retries: 4, Success: 2}, LogMax: logMost, LogBytesMax: 500, OnFailure: Kill,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for setting, want := range map[string]string{
		"interval=soon":           "not-duration soon 5s 1m30s",
		"interval=-1s":            "not-duration-2 -1s 5s 1m30s",
		"timeout=1us":             "too-short 1us 1ms",
		"timeout=disable":         "not-duration-3 disable 5s 1m30s",
		"retries=many":            "not-number-from-up many 0",
		"on-failure=reboot":       "are-none-kill-restart",
		"log-destination=/var/hc": "results-are-kept-with-container",
		"colour=red":              "no-such-setting-of-health",
	} {
		name, value, _ := strings.Cut(setting, "=")
		if err := new(Check).Set(name, value); !golden.Matches(t, err, want) {
			t.Errorf("%s: got %v, want %s", setting, err, want)
		}
	}
}

// TestNext runs checks that go as said, each when it is due, and writes down when
// the container's state changes or something is done with it.
func TestNext(t *testing.T) {
	for _, tt := range []struct {
		name, settings string
		results        string // exit code from a second on, "0:1 20:0": fails, and from 20 s on succeeds
		want           string
	}{
		{"well from the start is healthy at once", "", "0:0", "150ms healthy"},
		{"slow to start is healthy when it is up", "", "0:1 12:0", "12.8s healthy"},
		{"never up is unhealthy no sooner than docker has it", "", "0:1", "1m30s unhealthy"},
		{"retries and interval count", "interval=2s retries=2", "0:1", "4s unhealthy"},
		{"failures in the start period don't count", "interval=10s start-period=60s", "0:1", "1m20s unhealthy"},
		{"a success ends the start period", "interval=10s start-period=60s retries=1", "0:0 1:1", "150ms healthy; 10.15s unhealthy"},
		{"one failure among successes is nothing", "interval=10s", "0:0 5:1 15:0", "150ms healthy"},
		{"three in a row are", "interval=10s", "0:0 5:1", "150ms healthy; 30.15s unhealthy"},
		{"it can recover", "interval=10s retries=1", "0:0 5:1 25:0", "150ms healthy; 10.15s unhealthy; 30.15s healthy"},
		{"an unhealthy one is killed each time it is found so", "interval=10s retries=2 on-failure=kill", "0:1", "20s unhealthy, kill; 30s kill; 40s kill; 50s kill; 1m0s kill; 1m10s kill; 1m20s kill; 1m30s kill; 1m40s kill"},
		{"the startup check comes first", "startup-cmd=x interval=10s retries=1", "0:1 40:0", "43.2s healthy"},
		{"it may have to succeed twice", "startup-cmd=x startup-success=2 startup-interval=10s", "0:0", "0.5s healthy"},
		{"it restarts what doesn't come up", "startup-cmd=x startup-retries=3 startup-interval=10s", "0:1 25:0", "20.25s restart; 30.25s healthy"},
		{"nobody looks by himself", "interval=disable", "0:1", ""},
	} {
		c := check(t, tt.settings)
		start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		state, events := c.First(), []string{}
		checks := 0
		for {
			due := c.Due(state, start)
			if due.IsZero() || due.After(start.Add(100*time.Second)) {
				break
			}
			if checks++; checks > 1000 {
				t.Fatalf("%s: 1000 checks by %v", tt.name, due.Sub(start))
			}
			before, act := state.Status, ""
			state, act = c.Next(state, Result{Start: due, End: due, Exit: exitAt(tt.results, due.Sub(start))}, start)
			if changed := state.Status != before; changed || act != "" {
				said := []string{}
				if changed {
					said = append(said, string(state.Status))
				}
				if act != "" {
					said = append(said, act)
				}
				at := due.Sub(start)
				if at > 500*time.Millisecond && at%(50*time.Millisecond) != 0 {
					at = at.Round(100 * time.Millisecond)
				}
				events = append(events, strings.Replace(at.String(), "250ms", "0.25s", 1)+" "+strings.Join(said, ", "))
			}
		}
		if got := strings.ReplaceAll(strings.Join(events, "; "), "500ms", "0.5s"); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.name, got, tt.want)
		}
		if len(state.Log) > logUsual {
			t.Errorf("%s: %d results are kept", tt.name, len(state.Log))
		}
	}
}

func TestEarlyCheckDelaysNoOtherAndNeverCounts(t *testing.T) {
	for settings, want := range map[string]string{
		"retries=1":                       "150ms 250ms 500ms 750ms 1.125s",
		"retries=1 interval=200ms":        "150ms 200ms",
		"retries=1 interval=100ms":        "100ms",
		"startup-cmd=x startup-retries=1": "250ms", // its first failure counts
	} {
		c, start := check(t, settings), time.Unix(0, 0)
		var times []string
		for state, act := c.First(), ""; len(times) < 5; {
			due := c.Due(state, start)
			times = append(times, due.Sub(start).String())
			state, act = c.Next(state, Result{Start: due, End: due, Exit: 1}, start)
			if state.Streak > 0 || act != "" {
				break
			}
		}
		if got := strings.Join(times, " "); got != want {
			t.Errorf("%s: checks until a failure counts: %s, want %s", settings, got, want)
		}
	}
}

func exitAt(results string, at time.Duration) (exit int) {
	for _, f := range strings.Fields(results) {
		var from, code int
		fmt.Sscanf(f, "%d:%d", &from, &code)
		if at >= time.Duration(from)*time.Second {
			exit = code
		}
	}
	return exit
}

func TestWhy(t *testing.T) {
	for _, tt := range []struct {
		r    Result
		want string
	}{
		{Result{}, ""},
		{Result{Exit: 7, Output: "  % Total\r100\r\ncurl: (7) connection refused\n\n"}, "exit 7: curl: (7) connection refused"},
		{Result{Exit: 1}, "exit 1"},
		{Result{Exit: TimedOut, Output: "no answer in 30s"}, "no answer in 30s"},
	} {
		if got := (State{Log: []Result{tt.r}}).Why(); got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt.r, got, tt.want)
		}
	}
}

func TestOver(t *testing.T) {
	image := Check{Test: []string{shellLine, "image"}, Interval: time.Minute, Retries: 7}
	got := Check{Interval: time.Second}.Over(image)
	if !reflect.DeepEqual(got, Check{Test: image.Test, Interval: time.Second, Retries: 7}) {
		t.Errorf("got %+v", got)
	}
	if None().Over(image).Exists() {
		t.Error("an image's check can't be switched off")
	}
}
