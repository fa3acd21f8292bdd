//go:build linux

package parcel

import (
	"context"
	"io"
	"slices"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/unpack"
)

// Stored returns a layer of the store, whose archive is put together again from its files.
func Stored(ctx context.Context, store *image.Store, diffID image.Digest) (Layer, error) {
	size, err := unpack.ArchiveBytes(store.FramePath(diffID))
	return Layer{diffID, size, func(w io.Writer) error { return unpack.Join(ctx, store.FramePath(diffID), store.LayerDir(diffID), w) }}, err
}

// Lacking returns those of some layers that a store lacks, each once.
func Lacking(store *image.Store, diffIDs []image.Digest) (lacks []image.Digest) {
	for _, id := range diffIDs {
		if !store.HasLayer(id) && !slices.Contains(lacks, id) {
			lacks = append(lacks, id)
		}
	}
	return lacks
}
