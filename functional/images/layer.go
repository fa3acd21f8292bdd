package images

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// Layers makes what is missing of an image, and returns the files of its layers, the lowest first.
func (c Cache) Layers(ctx context.Context, r Recipe) ([]string, error) {
	dirs, err := c.layers(ctx, r)
	if err != nil {
		return nil, fmt.Errorf("make image %s: %w", r.Name, err)
	}
	var files []string
	for _, dir := range dirs {
		files = append(files, filepath.Join(dir, "layer.tar"))
	}
	return files, nil
}

// PlainLayer returns a tar file as a layer that is pushed without compression, which would take
// longer than the transfer inside a lab.
func PlainLayer(path string) (v1.Layer, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	digest, size, err := v1.SHA256(f)
	return plainLayer{path, digest, size}, err
}

type plainLayer struct {
	path   string
	digest v1.Hash
	size   int64
}

func (l plainLayer) Digest() (v1.Hash, error)             { return l.digest, nil }
func (l plainLayer) DiffID() (v1.Hash, error)             { return l.digest, nil }
func (l plainLayer) Compressed() (io.ReadCloser, error)   { return os.Open(l.path) }
func (l plainLayer) Uncompressed() (io.ReadCloser, error) { return os.Open(l.path) }
func (l plainLayer) Size() (int64, error)                 { return l.size, nil }
func (l plainLayer) MediaType() (types.MediaType, error)  { return types.DockerUncompressedLayer, nil }
