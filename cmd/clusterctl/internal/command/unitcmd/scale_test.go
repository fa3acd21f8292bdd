package unitcmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestScaling(t *testing.T) {
	instances := func(words string) *scaling {
		s := &scaling{template: api.Unit{Name: "web@.service", Known: true}, numbered: map[int]api.Unit{}}
		for word := range strings.FieldsSeq(words) {
			name, target, _ := strings.Cut(word, ":")
			u := api.Unit{Name: unit.Name("web@" + name + ".service"), Known: true, Target: target}
			if n, ok := instanceNumber(u.Name); ok {
				s.numbered[n] = u
			}
		}
		return s
	}
	for _, tt := range []struct {
		there string
		to    int
		want  string
	}{
		{"", 2, "start web@1.service web@2.service destroy"},
		{"1:launched 2:launched", 2, "start destroy"},
		{"1:launched 2:inactive 3:loaded", 3, "start web@2.service web@3.service destroy"},
		{"1:launched 2:gone", 2, "start web@2.service destroy"},
		{"1:launched 2:launched 3:inactive 4:gone 12:launched", 1, "start destroy web@12.service web@3.service web@2.service"},
		{"1:launched 2:launched", 0, "start destroy web@2.service web@1.service"},
		{"0:launched 01:launched blue:launched -1:launched", 0, "start destroy"},
	} {
		start, destroy := instances(tt.there).changes(tt.to)
		got := strings.Join(strings.Fields(fmt.Sprintf("start %v destroy %v", start, destroy)), " ")
		got = strings.NewReplacer("[", "", "]", "").Replace(got)
		if got = strings.Join(strings.Fields(got), " "); got != tt.want {
			t.Errorf("%s to %d: got %s, want %s", tt.there, tt.to, got, tt.want)
		}
	}
}
