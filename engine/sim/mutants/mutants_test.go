package mutants

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

var (
	run  = flag.Bool("run-mutants", false, "build each mutant, and run the seed that is to catch it")
	most = flag.Uint64("most", 2000, "how many seeds to try when the one in the list doesn't do")
)

// mutant is the product with one thing broken.
type mutant struct {
	what     string // what it does wrong
	file     string // from the top of the source
	old, new string // text of it, which is there once
	seed     uint64 // that catches it
	tale     tale   // that the seed is one of; zero: TestCluster
}

// tale is a test of the simulation, with the flag that says how many seeds it runs.
type tale struct{ test, count string }

var (
	changes   = tale{"^TestMachinesChange$", "-changes"}
	data      = tale{"^TestUnitsKeepTheirData$", "-data"}
	copies    = tale{"^TestOneWriterAndTheNewestCopy$", "-copies"}
	updates   = tale{"^TestUpdatesKeepInstances$", "-updates"}
	releases  = tale{"^TestReleasesEndWhole$", "-releases"}
	handovers = tale{"^TestOneCopyAlwaysServes$", "-handovers"}
	networks  = tale{"^TestAddressesAreGivenOnce$", "-networks"}
)

// TestMutantsApply checks that the list matches the source. It builds nothing.
func TestMutantsApply(t *testing.T) {
	for _, m := range mutants {
		t.Run(m.what, func(t *testing.T) { m.apply(t) })
	}
}

// TestMutantsAreCaught builds and runs each mutant, which takes long: see make mutants.
func TestMutantsAreCaught(t *testing.T) {
	if !*run {
		return
	}
	for _, m := range mutants {
		t.Run(m.what, func(t *testing.T) {
			overlay := m.overlay(t)
			program := filepath.Join(t.TempDir(), "sim.test")
			build := exec.Command("go", "test", "-overlay", overlay, "-c", "-o", program, "..")
			if out, err := build.CombinedOutput(); err != nil {
				t.Fatalf("build: %v\n%s", err, out)
			}
			why := m.caught(t, program, m.seed, 1)
			if why == "" { // the product has changed since, and each seed's story with it
				why = m.caught(t, program, 1, *most)
				t.Logf("seed %d no longer catches it; put another one into the list", m.seed)
			}
			if t.Log(why); why == "" {
				t.Errorf("none of %d seeds catches it", *most)
			}
		})
	}
}

// apply returns the path of the mutant's file, and the file's broken text.
func (m mutant) apply(t *testing.T) (path string, broken []byte) {
	path, err := filepath.Abs(filepath.Join("../../..", m.file))
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if n := bytes.Count(source, []byte(m.old)); n != 1 {
		t.Fatalf("%s has this %d times, not once; bring the mutant up to date:\n%s", m.file, n, m.old)
	}
	broken = bytes.Replace(source, []byte(m.old), []byte(m.new), 1)
	if _, err := parser.ParseFile(token.NewFileSet(), m.file, broken, parser.SkipObjectResolution); err != nil {
		t.Fatalf("the mutant is not Go: %v", err)
	}
	return path, broken
}

// overlay writes the broken file, and the overlay that makes go use it in place of
// the right one.
func (m mutant) overlay(t *testing.T) string {
	path, source := m.apply(t)
	broken := filepath.Join(t.TempDir(), filepath.Base(m.file))
	if err := os.WriteFile(broken, source, 0o644); err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(map[string]any{"Replace": map[string]string{path: broken}})
	if err != nil {
		t.Fatal(err)
	}
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	if err := os.WriteFile(overlay, text, 0o644); err != nil {
		t.Fatal(err)
	}
	return overlay
}

// verdict is how the simulation says which rule a seed broke.
var verdict = regexp.MustCompile(`seed (\d+) breaks a rule: (.*)`)

// caught runs seeds, and returns the first broken rule; empty: none was.
func (m mutant) caught(t *testing.T, program string, first, seeds uint64) string {
	tale := cmp.Or(m.tale, tale{"^TestCluster$", "-seeds"})
	cmd := exec.Command(program, "-test.run", tale.test, "-test.timeout", "5m", "-first", fmt.Sprint(first), tale.count, fmt.Sprint(seeds))
	out, err := cmd.CombinedOutput()
	if err == nil {
		return ""
	}
	if said := verdict.Find(out); said != nil {
		return string(said)
	}
	t.Logf("it ended with %v:\n%s", err, out[max(0, len(out)-2000):])
	return ""
}
