package space

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/volume/history"
)

func TestExpendable(t *testing.T) {
	var all []history.Snapshot
	for i, kind := range strings.Fields("manual daily release before-restore hourly release manual before-restore hourly") {
		all = append(all, history.Snapshot{Kind: history.Kind(kind), Release: fmt.Sprint(i)})
	}
	if got, want := Expendable(all), append(all[1:5:5], all[8]); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestThin(t *testing.T) {
	const m = 1 << 20
	for _, tt := range []struct {
		name  string
		frees [][]int64
		need  int64
		want  []int
	}{
		{"there is room", [][]int64{{900 * m}}, 0, []int{0}},
		{"no more than is needed", [][]int64{{100 * m, 100 * m, 100 * m}}, 150 * m, []int{2}},
		{"data that three share goes with the last", [][]int64{{0, 0, 900 * m, 0}}, m, []int{3}},
		{"the largest pays", [][]int64{{90 * m}, {60 * m, 60 * m}}, 100 * m, []int{0, 2}},
		{"and then the next", [][]int64{{90 * m}, {60 * m, 60 * m}, nil}, 130 * m, []int{1, 2, 0}},
		{"snapshots that free next to nothing stay", [][]int64{{m, m}, {50 * m, m, 0}}, 500 * m, []int{0, 1}},
	} {
		if got := Thin(tt.frees, tt.need); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
