package registry_test

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestBatches(t *testing.T) {
	for _, c := range []struct {
		name        string
		sizes, want []int
	}{
		{"nothing makes no transaction", nil, nil},
		{"small records are cut by their number", slices.Repeat([]int{10}, 250), []int{120, 120, 10}},
		{"large records are cut by their size", slices.Repeat([]int{450_000}, 5), []int{2, 2, 1}},
		{"a record above the size goes alone", []int{1, 1 << 20, 1}, []int{1, 1, 1}},
	} {
		var ops []registry.Op
		for _, size := range c.sizes {
			ops = append(ops, registry.Op{Key: "key", Value: make([]byte, size)})
		}
		var got []int
		for batch := range registry.Batches(ops) {
			got = append(got, len(batch))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: batches of %v, want %v", c.name, got, c.want)
		}
	}
}
