package await

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/apitest"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

func TestLastWordsNameTheCause(t *testing.T) {
	escapes := "/run/systemd/system/web.service:3: Ignoring unknown escape sequences: \"sed s/\\d//\"\n"
	journal := "an old run\n" + strings.Repeat("one\n", journalLines-1) + escapes + "sed: no such file\n" + strings.Repeat("web.service: Killing process 7 (nsrun) with signal SIGKILL.\n", 9) + strings.Repeat(escapes, 9)
	want := strings.Repeat("one\n", journalLines-1) + "sed: no such file"
	if got := strings.Join(lastLines(journal), "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := lastLines(escapes); len(got) > 0 {
		t.Errorf("of nothing: %q", got)
	}
	again := "web.service: Scheduled restart job, restart counter is at 5.\nStopped web.service.\n"
	failed := "web.service: Failed with result 'exit-code'.\nFailed to start web.service.\n"
	journal = strings.Repeat("no configuration\n"+failed+again, 3) + "web.service: Start request repeated too quickly.\n" + failed
	if got := strings.Join(lastLines(journal), "\n"); !strings.HasSuffix(got, "no configuration\n"+failed+"Stopped web.service.") {
		t.Errorf("of a program that systemd tries no more: got\n%s", got)
	}
}

// A program that ends at once has failed, though systemd said that it runs.
func TestStartOfWhatDiesAtOnce(t *testing.T) {
	for after, want := range map[time.Duration]int{time.Millisecond: api.ExitFailed, diesAtOnce / 2: api.ExitFailed, time.Second: 0} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			var sender sync.WaitGroup
			defer func() { cancel(); sender.Wait() }()
			updates := make(chan Update)
			sender.Go(func() {
				for _, s := range []api.UnitState{apitest.State(apitest.M1, "launched", "active", "running", 3), apitest.State(apitest.M1, "launched", "failed", "failed", 3)} {
					select {
					case updates <- Update{Unit: api.Unit{Name: "web.service", Known: true, Generation: 3, Target: "launched", States: []api.UnitState{s}}}:
					case <-ctx.Done():
					}
					time.Sleep(after)
				}
			})
			p := &cli.Program{Stdout: io.Discard, Stderr: io.Discard, Getenv: func(string) string { return "" }}
			w := newWaiter(p, "start", []deploy.Goal{{Verb: "start", Name: "web.service", Generation: 3}}, 0)
			if err := w.loop(ctx, nil, updates); err != nil {
				t.Fatal(err)
			}
			if got := cli.ExitCode(w.errs[0]); got != want {
				t.Errorf("it ended after %v: exit %d, want %d; %v", after, got, want, w.errs[0])
			}
		})
	}
}

// A program that ran for a moment is stopped, as it is to be started again: that it was stopped
// is not the result yet.
func TestStartThatIsOvertaken(t *testing.T) {
	p := &cli.Program{Stdout: io.Discard, Stderr: io.Discard, Getenv: func(string) string { return "" }}
	w := newWaiter(p, "start", []deploy.Goal{{Verb: "start", Name: "web.service", Generation: 3}}, 0)
	now := time.Now()
	see := func(s api.UnitState) {
		w.observe(api.Unit{Name: "web.service", Known: true, Generation: 3, Target: "launched", States: []api.UnitState{s}}, now)
	}
	see(apitest.State(apitest.M1, "launched", "active", "running", 3))
	see(apitest.With(apitest.State(apitest.M1, "launched", "inactive", "dead", 3), apitest.Overtaken))
	w.confirmRunning(now.Add(diesAtOnce))
	if len(w.open) != 1 {
		t.Errorf("it took that for the result: %v", w.errs[0])
	}
}

// TestRunAt: of a journal that goes on with the version before, the run that failed is shown.
func TestRunAt(t *testing.T) {
	const journal = `{"__REALTIME_TIMESTAMP":"1000000","_SYSTEMD_INVOCATION_ID":"a","MESSAGE":"old"}
{"__REALTIME_TIMESTAMP":"2000000","INVOCATION_ID":"b","MESSAGE":"Started web.service."}
{"__REALTIME_TIMESTAMP":"2100000","_SYSTEMD_INVOCATION_ID":"b","MESSAGE":[111,104,27]}
{"__REALTIME_TIMESTAMP":"3000400","INVOCATION_ID":"b","MESSAGE":"Main process exited"}
not JSON
{"__REALTIME_TIMESTAMP":"3200000","_SYSTEMD_INVOCATION_ID":"c","MESSAGE":"old again"}
`
	want := "Started web.service.\noh \nMain process exited\n"
	for _, at := range []int64{2_000_000, 3_000_000} {
		if got := runAt(journal, time.Time{}, time.UnixMicro(at)); got != want {
			t.Errorf("at %d: got %q, want %q", at, got, want)
		}
	}
	if got := runAt(journal, time.Time{}, time.UnixMicro(9_000_000)); !strings.Contains(got, "old again") {
		t.Errorf("the last run: %q", got)
	}
	const brief = `{"__REALTIME_TIMESTAMP":"1000000","INVOCATION_ID":"a","MESSAGE":"Started web.service."}
{"__REALTIME_TIMESTAMP":"1000100","MESSAGE":"no such disk"}
{"__REALTIME_TIMESTAMP":"1000200","INVOCATION_ID":"a","MESSAGE_ID":"d9b373ed55a64feb8242e02dbe79a49c","MESSAGE":"Failed with result 'exit-code'."}
`
	if got := runAt(brief, time.Time{}, time.UnixMicro(1_000_200)); !strings.Contains(got, "no such disk") {
		t.Errorf("a program that ended at once said %q", got)
	}
	const again = `{"__REALTIME_TIMESTAMP":"1000000","_SYSTEMD_INVOCATION_ID":"a","MESSAGE":"no such file"}
{"__REALTIME_TIMESTAMP":"1000001","INVOCATION_ID":"a","MESSAGE_ID":"d9b373ed55a64feb8242e02dbe79a49c","MESSAGE":"Failed with result 'exit-code'."}
{"__REALTIME_TIMESTAMP":"1100000","INVOCATION_ID":"b","MESSAGE":"Starting web.service..."}
{"__REALTIME_TIMESTAMP":"1200000","INVOCATION_ID":"b","MESSAGE":"Stopped web.service."}
{"__REALTIME_TIMESTAMP":"1210000","INVOCATION_ID":"c","MESSAGE":"Starting the version before..."}
`
	if got := runAt(again, time.Time{}, time.UnixMicro(1_200_000)); !strings.Contains(got, "no such file") || strings.Contains(got, "Sto") || strings.Contains(got, "before") {
		t.Errorf("stopped as it was started again: %q", got)
	}
}

// A watch sends a unit's latest state, so a refusal may be over before the first update.
func TestStartNotesARefusalOnce(t *testing.T) {
	refusing := apitest.State(apitest.M1, "launched", "inactive", "dead", 3)
	refusing.Reason = "name-taken(/etc/web.service)"
	refusing.Hostname = "m1"
	moved := apitest.State(apitest.M2, "launched", "active", "running", 3)
	moved.Ready = true
	moved.FirstRefusal = &api.MachineRefusal{Machine: refusing.Machine, Hostname: "m1", Reason: refusing.Reason}
	for name, seen := range map[string][]api.UnitState{"seen": {refusing, moved}, "missed": {moved}} {
		var notes strings.Builder
		p := &cli.Program{Stdout: io.Discard, Stderr: &notes, Getenv: func(string) string { return "" }}
		w := newWaiter(p, "start", []deploy.Goal{{Verb: "start", Name: "web.service", Generation: 3}}, 0)
		for _, s := range seen {
			w.observe(api.Unit{Name: "web.service", Known: true, Generation: 3, Target: "launched", States: []api.UnitState{s}}, time.Now())
		}
		if got := notes.String(); strings.Count(got, "/etc/web.service") != 1 || !strings.Contains(got, "m1 has") {
			t.Errorf("the refusal was %s: start notes %q", name, got)
		}
	}
}

func TestRunAtShowsTheNewVersion(t *testing.T) {
	ids := map[string]string{"started": unitStarted, "stopping": unitStopping, "failed": unitFailed}
	for name, story := range map[string]string{
		"the old one is killed at its stop timeout": "old:started CHANGE old:stopping old:failed new:started AT new:traceback new:failed back:started",
		"the journal begins with the release":       "CHANGE old:stopping old:failed new:started AT new:traceback",
		"the old one had crashed":                   "old:started old:failed CHANGE new:started new:traceback AT",
		"both are killed":                           "CHANGE old:stopping old:failed new:started new:traceback new:stopping new:failed back:started AT",
	} {
		journal, times := "", map[string]time.Time{}
		for i, word := range strings.Fields(story) {
			times[word] = time.Unix(int64(i), 0)
			if run, what, ok := strings.Cut(word, ":"); ok {
				journal += fmt.Sprintf(`{"__REALTIME_TIMESTAMP":"%d","INVOCATION_ID":%q,"MESSAGE_ID":%q,"MESSAGE":%q}`+"\n", times[word].UnixMicro(), run, ids[what], word)
			}
		}
		if got := runAt(journal, times["CHANGE"], times["AT"]); !strings.Contains(got, "new:traceback") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestSlowStopNamesTheUnitThatHoldsTheOthers(t *testing.T) {
	var goals []deploy.Goal
	for _, name := range []unit.Name{"a", "b", "c", "d", "e", "f", "web"} {
		goals = append(goals, deploy.Goal{Verb: deploy.VerbDestroy, Name: name + ".service", Generation: 4})
	}
	p := &cli.Program{Stdout: io.Discard, Stderr: io.Discard, Getenv: func(string) string { return "" }}
	w := newWaiter(p, "destroy", goals, 0)
	for _, g := range goals {
		s := apitest.State(apitest.M1, "launched", "active", "running", 3)
		if g.Name == "web.service" {
			s.Assigned, s.Generation, s.Active = "gone", 4, "deactivating"
		}
		w.observe(api.Unit{Name: g.Name, Known: true, Target: "gone", Generation: 4, States: []api.UnitState{s}}, time.Now())
	}
	if got := w.waiting(); !strings.HasPrefix(got, "web.service") {
		t.Errorf("waiting for %s", got)
	}
}

// A health check's lines carry the run of clusterd, which writes them.
func TestRunAtTakesNoHealthLineForARun(t *testing.T) {
	const journal = `{"__REALTIME_TIMESTAMP":"1000000","INVOCATION_ID":"new","MESSAGE":"started"}
{"__REALTIME_TIMESTAMP":"1020000","_SYSTEMD_INVOCATION_ID":"clusterd","OBJECT_PID":"7","MESSAGE":"healthy"}
{"__REALTIME_TIMESTAMP":"9000000","MESSAGE":"dying"}
{"__REALTIME_TIMESTAMP":"9500000","INVOCATION_ID":"back","MESSAGE":"started again"}
{"__REALTIME_TIMESTAMP":"9520000","_SYSTEMD_INVOCATION_ID":"clusterd","OBJECT_PID":"8","MESSAGE":"healthy"}
`
	for _, at := range []int64{1, 9} {
		if got, want := runAt(journal, time.Time{}, time.Unix(at, 0)), "started\nhealthy\ndying\n"; got != want {
			t.Errorf("at %d: got %q, want %q", at, got, want)
		}
	}
}
