package report

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const sample = `package sample

import (
	"syscall"
	"testing"
)

func TestGood(t *testing.T)   {}
func TestExec(t *testing.T)   { syscall.Exec("/bin/true", []string{"true"}, nil) }
func TestBad(t *testing.T)    { t.Fatal("wrong") }
func TestPanic(t *testing.T)  { go panic("crash"); select {} }
func TestSilent(t *testing.T) { t.SkipNow() }
func TestSkips(t *testing.T) {
	for _, name := range []string{"a", "b", "c", "d"} {
		t.Run(name, func(t *testing.T) { t.Log("begun"); t.Skip("needs root") })
	}
}
func TestScript(t *testing.T) {
	t.Log("WORK=$WORK\n> clusterctl status\nFAIL: context.txtar:4: unexpected success")
	t.FailNow()
}
func TestState(t *testing.T) {
	defer t.Log("the state")
	t.Error("want 1, got:\n2")
	t.Fatal("a consequence")
}
func await(t *testing.T) { t.Helper(); t.Error("no answer") }
func TestHelper(t *testing.T) {
	await(t)
	t.Log("the state")
}
func TestCounters(t *testing.T) {
	for range 2 {
		t.Log("TestCounters ran 3 seeds from 1")
		t.Log("exception clone: used 2 times; ends soon")
	}
}
func TestLab(t *testing.T) {
	t.Error("wrong")
//line evidence.go:1
	t.Log("last events")
}
`

//test:slow it builds a program for each case
//test:norace it starts go
func TestSummaryOfRealRuns(t *testing.T) {
	for _, tt := range []struct {
		name, source, run, expected, want string
		passes                            bool
	}{
		{"a pass", sample, "Good", "^$", "1 passed in", true},
		{"a failure", sample, "Good|Bad", "", "FAILED: sample TestBad: wrong", false},
		{"a failure in a lab", sample, "Lab", "", "FAILED: sample TestLab: wrong", false},
		{"a failure of a script", sample, "Script", "", "TestScript: FAIL: context.txtar:4: unexpected success", false},
		{"the first error, whole", sample, "State", "", "TestState: want 1, got:\n      2\n", false},
		{"an error in a helper", sample, "Helper", "", "TestHelper: no answer", false},
		{"counters", sample, "Counters", "", "6 simulated clusters\n       4 × exception clone; ends soon", true},
		{"a crash", sample, "Good|Panic", "", ": panic: crash", false},
		{"an early exit with 0", sample, "Exec|Bad", "", "FAILED: sample did not run to its end", false},
		{"a build that fails", sample + "var _ = missing", "Good", "", "undefined: missing", false},
		{"an empty selection", sample, "Renamed", "", "no test ran", false},
		{"an empty selection of subtests", sample, "Skips/renamed", "", "no test ran", false},
		{"an expected skip", sample, "Skips", "root", "4 skipped: needs root (sample TestSkips/a, sample TestSkips/b, sample TestSkips/c, …)", true},
		{"an unexpected skip", sample, "Skips", "^$", "4 FAILED by an unexpected skip: needs root", false},
		{"a skip without a reason", sample, "Silent", "^$", "no reason given", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			cmd := exec.Command("go", "test", "-vet=off", "-json", "-run", tt.run)
			root := t.TempDir()
			cmd.Dir = filepath.Join(root, "sample")
			if err := os.Mkdir(cmd.Dir, 0o755); err != nil {
				t.Fatal(err)
			}
			for name, text := range map[string]string{"go.mod": "module sample\ngo 1.26\n", "sample_test.go": tt.source} {
				if err := os.WriteFile(filepath.Join(cmd.Dir, name), []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			events, _ := cmd.Output() // most of these runs fail
			g, err := read(bytes.NewReader(events), os.DirFS(root))
			if err != nil {
				t.Fatal(err)
			}
			got, passed := g.Summary(regexp.MustCompile(tt.expected))
			if passed != tt.passes || !strings.Contains(got, tt.want) {
				t.Errorf("passed: %v, with\n%swant %v, with %q", passed, got, tt.passes, tt.want)
			}
			g.Require("sample", "TestForgotten")
			if got, passed := g.Summary(regexp.MustCompile("")); passed {
				t.Errorf("it passes without a required test:\n%s", got)
			}
			if _, err := read(bytes.NewReader(events[:len(events)-3]), os.DirFS(root)); err == nil {
				t.Error("events that were cut off are accepted")
			}
		})
	}
}
