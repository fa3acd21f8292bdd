package space

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry/volume/history"
)

const (
	// LowBytes is the space below which a pool gives up snapshots.
	LowBytes = 512 << 20
	// WorthBytes is the least for which a dataset loses any.
	WorthBytes = 16 << 20
	// OtherFiles is reported for a pool that is short of space, though its datasets together take
	// less than WorthBytes.
	OtherFiles = "its volumes are small, so other files have taken the space"
)

// Expendable returns those of the sorted snapshots that may be deleted for space, in that order: the
// oldest first. Manual ones stay, and so do those that undo the last release and the last restore.
func Expendable(all []history.Snapshot) (found []history.Snapshot) {
	hasNewer := map[history.Kind]bool{history.Hourly: true, history.Daily: true}
	for _, s := range slices.Backward(all) {
		if hasNewer[s.Kind] {
			found = append(found, s)
		}
		hasNewer[s.Kind] = s.Kind != history.Manual
	}
	slices.Reverse(found)
	return found
}

// Thin returns how many expendable snapshots each dataset loses to free so many bytes. frees has,
// for each dataset, the bytes that each of them frees once those before it are gone. The dataset
// whose snapshots hold most pays first.
func Thin(frees [][]int64, needBytes int64) (counts []int) {
	counts = make([]int, len(frees))
	order, held := make([]int, len(frees)), make([]int64, len(frees))
	for i, each := range frees {
		order[i] = i
		for _, bytes := range each {
			held[i] += bytes
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(held[b], held[a]) })
	for _, i := range order {
		for ; needBytes > 0 && held[i] >= WorthBytes; counts[i]++ {
			needBytes -= frees[i][counts[i]]
			held[i] -= frees[i][counts[i]]
		}
	}
	return counts
}
