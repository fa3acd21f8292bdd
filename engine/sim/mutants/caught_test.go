package mutants

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"
)

var (
	pattern = flag.String("mutants", "", "try the mutants whose description matches this `regexp`; . matches all")
	order   = flag.Uint64("seed", 0, "shuffle the mutants with this `seed`")
	budget  = flag.Duration("for", 0, "begin no further mutant after this `duration`")
	search  = flag.Duration("search", 2*time.Minute, "how long to look for another seed if the listed seed misses its mutant")
)

// cheapMutant is tried by default. Only package engine is compiled again, and its seeds are quick.
const cheapMutant = "a deposed leader goes on writing"

// TestMutantsAreCaught builds and runs the mutants that the flags select.
//
//test:slow it compiles the simulation again for each mutant
//test:norace the mutants run in programs of their own
//test:campaign it takes the mutants in the order of the seed
func TestMutantsAreCaught(t *testing.T) {
	began := time.Now()
	tried := 0
	for _, m := range selectMutants(t) {
		t.Run(m.what, func(t *testing.T) {
			tried++
			if m.test != "" {
				m.wantFailingTest(t, m.overlay(t))
			} else {
				m.wantBrokenRule(t, m.overlay(t))
			}
		})
		if *budget > 0 && time.Since(began) >= *budget {
			break
		}
	}
	if tried == 0 {
		t.Fatal("no mutant is selected; name a description from list.go with -mutants")
	}
	t.Logf("%s tried %d of %d mutants", t.Name(), tried, len(mutants))
}

func selectMutants(t *testing.T) []mutant {
	text := *pattern
	if text == "" && *budget == 0 {
		text = cheapMutant
	}
	wanted, err := regexp.Compile(text)
	if err != nil {
		t.Fatal(err)
	}
	list := slices.DeleteFunc(slices.Clone(mutants), func(m mutant) bool { return !wanted.MatchString(m.what) })
	if *order != 0 {
		rand.New(rand.NewPCG(*order, 0)).Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
	return list
}

func (m mutant) wantBrokenRule(t *testing.T, overlay string) {
	program := filepath.Join(t.TempDir(), "sim.test")
	build := exec.Command("go", "test", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-c", "-o", program, "..")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	// A change of the product can change the story of each seed, so other seeds get a chance.
	for _, flags := range [][]string{
		{"-first", fmt.Sprint(m.seed), "-seeds", "1"},
		{"-caught"},
		{"-for", search.String()},
	} {
		if why := m.caught(t, program, flags); why != "" {
			t.Log(why)
			return
		}
		t.Logf("%v misses the mutant; put another seed into the list", flags)
	}
	t.Errorf("no seed catches the mutant; to search for longer: -mutants %q -search 20m", regexp.QuoteMeta(m.what))
}

func (m mutant) wantFailingTest(t *testing.T, overlay string) {
	cmd := exec.Command("go", "test", "-vet=off", "-overlay", overlay, "-timeout", "5m", "-run", "^"+m.test+"$", filepath.Join("../../..", filepath.Dir(m.file)))
	if out, err := cmd.CombinedOutput(); !bytes.Contains(out, []byte("--- FAIL: "+m.test)) {
		t.Errorf("%s does not catch it: %v\n%s", m.test, err, out)
	}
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
func (m mutant) caught(t *testing.T, program string, flags []string) string {
	timeout := *search + 5*time.Minute
	cmd := exec.Command(program, "-test.run", "^"+m.simulation()+"$", "-test.timeout", timeout.String())
	cmd.Args = append(cmd.Args, flags...)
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
