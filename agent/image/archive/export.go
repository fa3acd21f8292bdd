package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/parcel"
	"github.com/clusterd/clusterd/agent/image/unpack"
)

// Archive is an archive or a layout whose images are sent elsewhere, and not loaded.
type Archive struct {
	from  files
	items []*item
}

// Exported is one image of an Archive. Its layers can be read until that is closed.
type Exported struct {
	Names       []image.Reference
	Platform    image.Platform
	Description parcel.Description
	Layers      []parcel.Layer
}

// OpenFile reads a directory in OCI layout, or an archive, which may be compressed or a pipe. It
// takes in over. The caller closes the Archive.
func OpenFile(ctx context.Context, in *os.File) (a *Archive, err error) {
	a = &Archive{}
	if info, statErr := in.Stat(); statErr == nil && info.IsDir() {
		in.Close()
		a.from, err = openDirectory(in.Name())
	} else {
		a.from, err = openArchive(ctx, in, os.TempDir(), unpack.Limits{})
	}
	if err != nil {
		return nil, err
	}
	if a.items, err = list(a.from, "", fallback(in.Name())); err == nil && len(a.items) == 0 {
		err = errors.New("no image in it")
	}
	if err != nil {
		return nil, errors.Join(err, a.Close())
	}
	return a, nil
}

// Close releases the files.
func (a *Archive) Close() error { return a.from.close() }

// Export returns the images. Of a list of platforms it takes the image for this one.
func (a *Archive) Export(platform image.Platform) (all []Exported, err error) {
	for _, listed := range a.items {
		it := *listed
		if err := it.resolve(a.from, platform); err != nil {
			return nil, fmt.Errorf("image %s: %w", it.names()[0], err)
		}
		e := Exported{Names: it.refs, Platform: it.platform, Description: parcel.Description{Digest: it.top, Documents: it.documents}}
		if e.Description.Signatures, err = signaturesOf(a.from, it.top); err != nil {
			return nil, fmt.Errorf("image %s: %w", it.names()[0], err)
		}
		for _, layer := range it.layers {
			f, size, err := a.from.open(layer.file)
			if err != nil {
				return nil, fmt.Errorf("image %s: layer %s: %w", it.names()[0], layer.DiffID.Short(), err)
			}
			f.Close()
			e.Layers = append(e.Layers, parcel.Layer{DiffID: layer.DiffID, Bytes: size, Copy: func(w io.Writer) error { return a.copy(layer.file, w) }})
		}
		all = append(all, e)
	}
	return all, nil
}

func (a *Archive) copy(name string, w io.Writer) error {
	f, _, err := a.from.open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(w, f)
	return err
}
