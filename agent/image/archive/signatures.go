package archive

import (
	"io/fs"
	"path"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/signature"
)

// signaturesOf returns the signatures that from has of the image d, for
// [image.Session.PutSignatures]; nil: none.
func signaturesOf(from files, d image.Digest) ([]byte, error) {
	var small []image.Digest
	add := func(name string, size int64) {
		if d, err := image.ParseDigest("sha256:" + path.Base(name)); err == nil && name == blobName(d) && size <= signature.BytesMax {
			small = append(small, d)
		}
	}
	switch from := from.(type) {
	case *tarFile:
		for name, e := range from.entries {
			if e.link == "" {
				add(name, e.size)
			}
		}
	case directory:
		entries, err := fs.ReadDir(from.root.FS(), "blobs/sha256")
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
				add("blobs/sha256/"+e.Name(), info.Size())
			}
		}
	}
	return signature.FromLayout(func(name string) ([]byte, error) { return document(from, name) }, d, small...)
}
