package golden

import (
	"os"
	"path/filepath"
	"testing"
)

func TestPinsAreWrittenOnlyByAnUpdate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "testdata", "messages.golden")
	var f *file
	for _, step := range []struct {
		name, run, key, text string
		data                 []string
		fails                bool
	}{
		{name: "a missing pin", run: "check", key: "b", text: "one", fails: true},
		{name: "it was not created", run: "check", key: "b", text: "one", fails: true},
		{name: "an update creates it", run: "update", key: "b", text: "one\n\n\ttwo\n"},
		{name: "two messages of one name", key: "b", text: "other", fails: true},
		{name: "an update needs the data", key: "a", text: "m12 is gone", data: []string{"m1"}, fails: true},
		{name: "an update needs a message", key: "a", fails: true},
		{name: "a partial update", run: "update", key: "a", text: "m1 is gone", data: []string{"m1"}},
		{name: "the same wording", run: "check", key: "a", text: "m1 is gone\n", data: []string{"m1"}},
		{name: "other wording", key: "a", text: "m1 has left", data: []string{"m1"}, fails: true},
		{name: "a partial update kept other pins", key: "b", text: "one\n\n\ttwo"},
		{name: "a full update", run: "full", key: "c", text: "three"},
	} {
		if step.run != "" {
			var err error
			if f, err = open(path, step.run != "check", step.run == "full"); err != nil {
				t.Fatal(err)
			}
		}
		if err := f.check(step.key, step.text, step.data); (err != nil) != step.fails {
			t.Errorf("%s: %v", step.name, err)
		}
	}
	if got, err := os.ReadFile(path); string(got) != header+"\nc\n\tthree\n" {
		t.Errorf("after a full update: %q, %v", got, err)
	}
}

func TestVolatilePartsAreMasked(t *testing.T) {
	for line, want := range map[string]string{
		"open " + t.TempDir() + "/a: gone":                "open <tmp>/a: gone",
		"--volume=/var/tmp/go-test-script12/script-a/b:c": "--volume=<tmp>/b:c",
		"https://127.0.0.1:40123, not 10.0.0.1:2379":      "https://127.0.0.1:<port>, not 10.0.0.1:2379",
		"layer 0123456789ab of web@12.service":            "layer <hex> of web@12.service",
		"since 2026-01-02T03:04:05+01:00, for 1m2.5s":     "since <time>, for <duration>",
	} {
		if got := mask(line); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}
