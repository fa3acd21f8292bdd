package functional

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/failurelogs"
	"github.com/clusterd/clusterd/functional/lab"
)

// failedTest is a test that has failed, and ends on request.
type failedTest struct {
	testing.TB
	end func()
	log strings.Builder
}

func (f *failedTest) Failed() bool                      { return true }
func (f *failedTest) Name() string                      { return "TestThatFailsOnPurpose" }
func (f *failedTest) Cleanup(end func())                { f.end = end }
func (f *failedTest) Logf(format string, args ...any)   { fmt.Fprintf(&f.log, format+"\n", args...) }
func (f *failedTest) Errorf(format string, args ...any) { f.Logf(format, args...) }

func TestFailedTestKeepsItsEvidence(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "evidence", Machines: 2})
	failed := &failedTest{TB: t}
	defer os.RemoveAll(filepath.Join(bin, "failures", failed.Name()))
	failurelogs.Keep(failed, c.lab.Name(), bin)
	c.ctl("start", c.file("witness.service", sleeper("")))
	c.eventually("the start is an event", soon, func() (string, bool) {
		seen := c.ctl("events", "--lines=-1")
		return seen, strings.Contains(seen, "witness started")
	})
	c.must("m2", "sh", "-ec", "logger -p info routine; logger -p err last-words; logger WARNING: DATA RACE; journalctl --sync")
	c.cutPower("m2")
	failed.end()
	if err := os.RemoveAll(filepath.Join(c.lab.Dir("m2"), "log/journal")); err != nil { // or the race would fail this test
		t.Fatal(err)
	}

	dir := filepath.Join("failures", failed.Name(), c.lab.Name())
	for text, want := range map[string]bool{"witness started": true, "last-words": true, "data race on m2": true, dir: true, "routine": false} {
		if strings.Contains(failed.log.String(), text) != want {
			t.Errorf("want %q printed: %v; got:\n%s", text, want, &failed.log)
		}
	}
	for file, want := range map[string]string{"events": "witness started", "m1.journal": "clusterd", "m2.journal": "routine"} {
		if got, err := os.ReadFile(filepath.Join(bin, dir, file)); !strings.Contains(string(got), want) {
			t.Errorf("%s lacks %q: %v\n%s", file, want, err, got)
		}
	}
}
