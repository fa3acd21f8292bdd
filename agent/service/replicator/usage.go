package replicator

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/registry/volume/space"
)

// usage is what a copy takes of the pool.
type usage struct {
	api.CopySizes
	expendable  []history.Snapshot
	frees       []int64 // as for [space.Thin]
	parentBytes int64   // that the parents of increments hold, and no snapshot that has to stay
}

// measure takes the lock only to list the subvolumes.
func (d *dataset) measure(ctx context.Context) (u usage, err error) {
	d.mu.Lock()
	all, err := d.readHistory()
	present, named := d.live(), slices.Clone(d.kept)
	if !d.hasLive && len(d.snapshots) > 0 {
		present = d.path(d.newest())
	}
	var parents, expendable []string
	for _, id := range d.snapshots {
		parents = append(parents, d.path(id))
	}
	d.mu.Unlock()
	if err != nil {
		return u, err
	}
	u.expendable, u.OwnBytes = space.Expendable(all), map[string]int64{}
	for _, s := range slices.Backward(all) {
		if slices.Contains(u.expendable, s) {
			expendable = append(expendable, d.historyPath(s))
		} else {
			named = append(named, d.historyPath(s))
		}
	}
	// What goes first comes last, so that the data which it adds is the data that it frees.
	paths := slices.Concat([]string{present}, named, parents, expendable)
	found, err := d.host.Measure(ctx, paths...)
	if err != nil {
		return u, err
	}
	u.DataBytes = found[0].AddedBytes
	for i, path := range slices.Backward(paths[1:]) {
		one := found[1+i]
		u.SnapshotBytes += one.AddedBytes
		switch filepath.Dir(path) {
		case d.snapshotDir():
			u.parentBytes += one.AddedBytes
		case d.keptDir():
			u.OwnBytes[history.KeptName(path)] = one.OwnBytes
		default:
			u.OwnBytes[filepath.Base(path)] = one.OwnBytes
		}
		if len(u.frees) < len(expendable) {
			u.frees = append(u.frees, one.AddedBytes)
		}
	}
	return u, nil
}

// sizesForCaller measures for one caller at a time, since each takes a processor and memory.
func (d *dataset) sizesForCaller(ctx context.Context, _ api.None) (api.CopySizes, error) {
	select {
	case d.replicator.measuring <- struct{}{}:
		defer func() { <-d.replicator.measuring }()
	case <-ctx.Done():
		return api.CopySizes{}, ctx.Err()
	}
	if err := d.syncPool(); err != nil {
		return api.CopySizes{}, err
	}
	u, err := d.measure(ctx)
	return u.CopySizes, err
}
