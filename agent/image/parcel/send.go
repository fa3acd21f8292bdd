package parcel

import (
	"archive/tar"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/unpack"
)

const descriptionName = "description.json"

// Layer is a layer's archive.
type Layer struct {
	DiffID image.Digest
	Bytes  int64
	Copy   func(io.Writer) error
}

// Write writes a parcel.
func Write(w io.Writer, d Description, layers []Layer) error {
	packed, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false), zstd.WithWindowSize(windowBytes))
	if err != nil {
		return err
	}
	text, err := json.Marshal(d)
	if err != nil {
		return err
	}
	out := tar.NewWriter(packed)
	if err := out.WriteHeader(&tar.Header{Name: descriptionName, Size: int64(len(text))}); err != nil {
		return err
	}
	if _, err := out.Write(text); err != nil {
		return err
	}
	for _, l := range layers {
		if err = out.WriteHeader(&tar.Header{Name: l.DiffID.String(), Size: l.Bytes}); err == nil {
			err = l.Copy(out)
		}
		if err != nil {
			return fmt.Errorf("layer %s: %w", l.DiffID.Short(), err)
		}
	}
	if err := out.Close(); err != nil {
		return err
	}
	return packed.Close()
}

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
