package monitoring

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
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
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "evidence", Machines: 2})
	failed := &failedTest{TB: t}
	defer os.RemoveAll(filepath.Join(cluster.Bin, "failures", failed.Name()))
	failurelogs.Keep(failed, c.Lab.Name(), cluster.Bin)
	c.Ctl("start", c.File("witness.service", cluster.Sleeper("")))
	c.Eventually("the start is an event", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("events", "--lines=-1")
		return seen, strings.Contains(seen, "witness started")
	})
	c.Must("m2", "sh", "-ec", "logger -p info routine; logger -p err last-words; logger WARNING: DATA RACE; journalctl --sync")
	c.CutPower("m2")
	failed.end()
	if err := os.RemoveAll(filepath.Join(c.Lab.Dir("m2"), "log/journal")); err != nil { // or the race would fail this test
		t.Fatal(err)
	}

	dir := filepath.Join("failures", failed.Name(), c.Lab.Name())
	for text, want := range map[string]bool{"witness started": true, "last-words": true, "data race on m2": true, dir: true, "routine": false} {
		if strings.Contains(failed.log.String(), text) != want {
			t.Errorf("want %q printed: %v; got:\n%s", text, want, &failed.log)
		}
	}
	for file, want := range map[string]string{"events": "witness started", "m1.journal": "clusterd", "m2.journal": "routine"} {
		if got, err := os.ReadFile(filepath.Join(cluster.Bin, dir, file)); !strings.Contains(string(got), want) {
			t.Errorf("%s lacks %q: %v\n%s", file, want, err, got)
		}
	}
}
