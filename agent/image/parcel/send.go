package parcel

import (
	"archive/tar"
	"encoding/json"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/clusterd/clusterd/agent/image"
)

const (
	descriptionName = "description.json"
	windowBytes     = 1 << 20
)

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
