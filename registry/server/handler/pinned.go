package handler

import (
	"context"

	"github.com/clusterd/clusterd/registry/status"
)

type snapshotKey struct{}

// WithSnapshot returns a context in which each read of a [control.Registry] gets p without waiting. p is of the whole
// cluster. A snapshot is not safe for concurrent use, so the reads must follow each other.
func WithSnapshot(ctx context.Context, p *status.Snapshot) context.Context {
	return context.WithValue(ctx, snapshotKey{}, p)
}

// SnapshotOf returns the snapshot of [WithSnapshot]; nil if there is none.
func SnapshotOf(ctx context.Context) *status.Snapshot {
	p, _ := ctx.Value(snapshotKey{}).(*status.Snapshot)
	return p
}
