//test:norace it computes in one goroutine
package plan

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/suite/listing"
)

var sample = []listing.Test{
	{Package: "a", Name: "TestSame", Marks: listing.Marks{listing.NoRace: "why"}},
	{Package: "a", Name: "TestOwn"},
	{Package: "b", Name: "TestSame"},
	{Package: "b", Name: "TestInGuest", Marks: listing.Marks{listing.Inside: "TestLab"}},
	{Package: "b", Name: "BenchmarkScaleWeb"},
	{Package: "functional", Name: "TestLab", Marks: listing.Marks{listing.Lab: "why"}},
	{Package: "functional", Name: "BenchmarkPeers"},
}

func TestSelectionBecomesCommands(t *testing.T) {
	for _, tt := range []struct {
		pattern string
		mode    Mode
		want    string
	}{
		{"Same|Own", "", "raced [a] [-run=^(TestOwn)$]; raced [b] [-run=. -skip=^()$]; plain [a] [-run=^(TestSame)$]; "},
		{"Same|Lab", Plain, "plain [a b] [-run=^(TestSame)$]; "},
		{"Own/(x|y)", "", "raced [a] [-run=^(TestOwn)$/(x|y)]; "},
		{"InGuest", "", "lab [functional] [-run=. -skip=^()$]; "},
		{"", RacedLab, "raced-lab [functional] [-run=. -skip=^()$]; "},
		{"Peers", "", ""},
		{"Own/x|Lab", "", "refused"},
		{"(", "", "refused"},
	} {
		var got string
		selection, err := Select(sample, tt.pattern)
		if err != nil {
			got = "refused"
		}
		jobs := selection.Of(All(sample))
		if tt.mode != "" {
			jobs = InMode(jobs, tt.mode)
		}
		for _, c := range Commands(jobs, sample) {
			got += fmt.Sprintf("%s %v %v; ", c.Mode, c.Packages, c.Filter(selection.Subtests))
		}
		if got != tt.want {
			t.Errorf("TESTS=%s MODE=%s: got %s, want %s", tt.pattern, tt.mode, got, tt.want)
		}
	}
}

func TestSubjectsShareOneCommand(t *testing.T) {
	boots := listing.Marks{listing.Lab: "why"}
	tests := []listing.Test{
		{Package: "backups", Name: "TestA", Marks: boots, TakesTurns: true},
		{Package: "lab", Name: "TestB", Marks: boots},
		{Package: "units", Name: "TestC", Marks: boots, TakesTurns: true},
		{Package: "web", Name: "TestD", Marks: boots, TakesTurns: true},
	}
	var got string
	for _, c := range Commands(All(tests)[:3], tests) {
		got += fmt.Sprint(c.Packages, c.TakesTurns(), "; ")
	}
	if want := "[backups units] true; [lab] false; "; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRowsSelectBenchmarks(t *testing.T) {
	for list, want := range map[string]string{
		"":              "[] BenchmarkScaleWeb BenchmarkPeers",
		"Scale*":        "[] BenchmarkScaleWeb",
		"rest,300/end":  "[rest 300/end] BenchmarkPeers",
		"Peers,Scale":   "ROWS=: there is no benchmark Scale; name one of [Peers ScaleWeb]",
		"ScaleWeb,rest": "ROWS=: only Peers and Compare have rows such as rest; add one of them",
	} {
		jobs, rows, err := Benchmarks(sample, list)
		got := fmt.Sprint(rows)
		for _, j := range jobs {
			got += " " + j.Name
		}
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("ROWS=%s: got %s, want %s", list, got, want)
		}
	}
}

func TestBadShardsAreRefused(t *testing.T) {
	for _, text := range strings.Fields("0/3 4/3 1/0 1 /3 a/b 1/2/3 -1/3 1/1000") {
		if _, _, err := ParseShard(text); err == nil {
			t.Errorf("SHARD=%s is accepted", text)
		}
	}
}

func FuzzTimes(f *testing.F) {
	f.Add("# seconds\r\n  12 lab functional TestA\r\n3 raced unit")
	f.Fuzz(func(t *testing.T, text string) {
		times, err := ParseTimes(text)
		if err != nil {
			return
		}
		if again, err := ParseTimes(times.String()); err != nil || !maps.Equal(times, again) {
			t.Errorf("%v became %v, %v", times, again, err)
		}
	})
}
