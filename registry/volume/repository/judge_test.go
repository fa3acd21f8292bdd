package repository

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// A step is a machine, the ID that it finds or "-", its circumstances, and the verdict.
func TestJudge(t *testing.T) {
	for name, steps := range map[string]string{
		"one of two creates it":                    "a - create; b - wait; b X wait; a X use; b X use",
		"one that was made by hand":                "a X use; b X use",
		"a share that is not mounted":              "a X use; a - local refuse; b - local refuse; a X use",
		"a stray repository below the mount point": "a X use; b Y local refuse",
		"a reader claims nothing":                  "a - dry create; b - create; a - dry create; a - wait; b X use; a - dry refuse",
		"another repository":                       "a X use; a Y refuse; a Y replace use; b Y use; b X refuse",
		"a new one on request":                     "a X use; a - replace create; b - replace wait; a Y replace use; b Y use",
		"a request that fails forgets nothing":     "a X use; a - replace create; a - gives-up refuse; b - refuse; b X use",
		"the creator dies":                         "a - create; b - later create; a - wait",
		"it dies before it reports":                "a - create; b X later use",
		"it returns":                               "a - create; a - create",
		"it fails":                                 "a - create; a - gives-up refuse; b - create",
		"only the creator ends its claim":          "a - create; b - gives-up refuse; b - wait",
		"the clock is set back":                    "a - create; b - earlier create",
		"another machine's directory":              "a X local use; b - local elsewhere; b - local replace create; b Y local replace use; a X local use; b Y local use",
		"a directory on each machine":              "a X local use; b Y local use; b Z local refuse; b - local refuse",
		"a directory that its machine exports":     "a X local use; b X use; b Y elsewhere",
		"it is missing just after an upgrade":      "a - expected refuse; a X expected use",
	} {
		var record *registry.Repository
		now := time.Unix(1e9, 0)
		for step := range strings.SplitSeq(steps, "; ") {
			words := strings.Fields(step)
			has := func(word string) bool { return slices.Contains(words, word) }
			if has("later") {
				now = now.Add(claimMax)
			} else if has("earlier") {
				now = now.Add(-time.Hour)
			}
			var got Answer
			got, record = Judge(record, Sighting{Machine: words[0], ID: strings.Trim(words[1], "-"),
				Local: has("local"), Replace: has("replace"), Expected: has("expected"), GivesUp: has("gives-up"), DryRun: has("dry")}, now)
			want := Answer{Verdict: Verdict(words[len(words)-1])}
			if has("elsewhere") {
				want = Answer{Refuse, true}
			}
			if got != want {
				t.Errorf("%s: at %q got %v", name, step, got)
			}
		}
	}
}
