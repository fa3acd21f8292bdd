package agent

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestPlanForVolumesOfAGroup(t *testing.T) {
	for _, tt := range []struct {
		name    string
		has     Observed
		restart uint64
		want    []Verb
	}{
		{"a running unit is not restarted for its fencing or a merge", Observed{Active: "active", Unfenced: true, StopsFirst: true}, 0, nil},
		{"an idle one is fenced at once", Observed{Active: "inactive", Unfenced: true}, 0, []Verb{Verify, Write, Check}},
		{"a restart leaves time for the merge", Observed{Active: "active", StopsFirst: true}, 2, []Verb{Stop, Start, Done}},
	} {
		tt.has.File, tt.has.Ours, tt.has.Loaded, tt.has.Done = "f", true, true, 1
		want := Desired{File: "f", Target: registry.Target_LAUNCHED, Generation: max(tt.restart, 1), Restart: tt.restart, Fenced: true}
		var got []Verb
		for _, step := range planUnit("db.service", want, tt.has, Needs{}) {
			got = append(got, step.Verb)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
