package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// releaseWait is how long a release waits for its snapshots.
const releaseWait = 20 * time.Second

// SnapshotSet takes a snapshot of each dataset that a set's units use, before the release with an
// ID. That includes units which the release leaves alone: a new client may migrate their data.
//
// It returns a note for each failure. The release must go on, because it may be the repair.
func SnapshotSet(ctx context.Context, remote *handler.Remote, p *status.Snapshot, set, release string) []string {
	all := p.Datasets()
	if len(all) == 0 {
		return nil
	}
	units := p.OfSet(set)
	var used []status.Dataset
	for _, v := range p.Volumes("") {
		d, pooled := all[v.Name]
		if pooled && !d.Removed && slices.ContainsFunc(v.Units, func(name unit.Name) bool { return slices.Contains(units, name) }) &&
			!slices.ContainsFunc(used, func(other status.Dataset) bool { return other.Name == d.Name }) {
			used = append(used, d)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, releaseWait)
	defer cancel()
	notes := make([]string, len(used))
	var asking sync.WaitGroup
	for i, d := range used {
		asking.Go(func() {
			if _, err := askMachine(ctx, remote, p, d, registry.MachineID(d.Holder), calls.LocalTakeSnapshotCall, api.SnapshotRequest{Release: release}); err != nil {
				notes[i] = fmt.Sprintf("volume %s has no snapshot from before this release: %v", strings.Join(d.Volumes, ", "), err)
			}
		})
	}
	asking.Wait()
	return slices.DeleteFunc(notes, func(note string) bool { return note == "" })
}
