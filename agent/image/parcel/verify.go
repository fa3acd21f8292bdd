//go:build linux

package parcel

import (
	"crypto/sha256"
	"fmt"
	"io"
	"slices"

	"github.com/clusterd/clusterd/agent/image"
)

// Verify reads a parcel from an image store to its end, and checks that it has the whole image.
func Verify(from io.Reader, digest image.Digest, platform image.Platform) error {
	in, err := open(from, digest, platform)
	if err != nil {
		return err
	}
	defer in.plain.Close()
	lacks := in.contents.DiffIDs
	for {
		h, err := in.layers.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		sum := sha256.New()
		if _, err := io.Copy(sum, in.layers); err != nil {
			return err
		}
		if image.DigestFrom(sum.Sum(nil)) != image.Digest(h.Name) {
			return fmt.Errorf("layer %.80s: %w", h.Name, image.ErrMismatch)
		}
		lacks = slices.DeleteFunc(lacks, func(id image.Digest) bool { return id == image.Digest(h.Name) })
	}
	if len(lacks) > 0 {
		return fmt.Errorf("layer %s is missing", lacks[0].Short())
	}
	_, err = io.Copy(io.Discard, in.plain)
	return err
}
