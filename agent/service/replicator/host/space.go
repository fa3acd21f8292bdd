package host

import (
	"context"

	"github.com/clusterd/clusterd/agent/volume/pool"
	"github.com/clusterd/clusterd/registry/volume/space"
)

// Space is the part of [Pool] that shares its room.
type Space interface {
	FreeSpace() (int64, error)
	Take(ctx context.Context, bytes int64, savesData bool)
	SetDemand(space.Demand)
	VisibleFreeBytes() (int64, error)
	Reclaim(ctx context.Context) error
	Shrink(ctx context.Context) (bool, error)
	Limit(subvolume string, bytes int64) (usedBytes int64, err error)
	TidyQuotas() error
}

// Contents is the part of [Storage] that looks into subvolumes.
type Contents interface {
	Measure(ctx context.Context, paths ...string) ([]pool.Usage, error)
	Nested(path string) ([]string, error)
	Flatten(path string) error
	LongPaths(dir string) ([]string, error)
	SnapshotShort(from, to string) (omitted []string, err error)
	Holes() (sends, receives bool)
}

func (Btrfs) Nested(path string) ([]string, error)            { return pool.Nested(path) }
func (Btrfs) Flatten(path string) error                       { return pool.Flatten(path) }
func (Btrfs) LongPaths(dir string) ([]string, error)          { return pool.LongPaths(dir) }
func (Btrfs) SnapshotShort(from, to string) ([]string, error) { return pool.SnapshotShort(from, to) }
func (Btrfs) Holes() (sends, receives bool)                   { return pool.Holes() }

func (Btrfs) Measure(ctx context.Context, paths ...string) ([]pool.Usage, error) {
	return pool.Measure(ctx, paths...)
}
