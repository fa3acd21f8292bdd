package parcel

import (
	"errors"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/processor"
)

// Description is all of an image except its layers.
type Description struct {
	// Digest is that of an index or a manifest. An image from docker's archives has only a configuration.
	Digest     image.Digest `json:"digest"`
	Documents  [][]byte     `json:"documents"`
	Signatures []byte       `json:"signatures,omitempty"`
}

// Contents is what a description says.
type Contents struct {
	Manifest, Config image.Digest
	Platform         image.Platform
	DiffIDs          []image.Digest
}

// Describe returns the description of an image of the store, as the image with this digest.
func Describe(store *image.Store, img *image.Image, digest image.Digest) (Description, error) {
	d := Description{Digest: digest, Signatures: store.Signatures(img.Digest)}
	for _, document := range slices.Compact([]image.Digest{digest, img.Manifest, img.ConfigID}) {
		data, err := store.Blob(document)
		if err != nil {
			return d, err
		}
		d.Documents = append(d.Documents, data)
	}
	return d, nil
}

// find returns nil for a document that is not in the description.
func (d Description) find(digest image.Digest) []byte {
	for _, data := range d.Documents {
		if image.DigestOf(data) == digest {
			return data
		}
	}
	return nil
}

// Read follows the digests from the image's own to those of its layers. It refuses an image that
// can't run on the platform.
func (d Description) Read(platform image.Platform) (c Contents, err error) {
	c.Manifest, c.Config = d.Digest, d.Digest
	doc, err := image.ParseDocument(d.find(d.Digest), "")
	if err == nil && doc.IsIndex() {
		included := slices.DeleteFunc(doc.Manifests, func(m image.Descriptor) bool { return d.find(m.Digest) == nil })
		chosen, err := image.Choose(included, platform, processor.Level())
		if err != nil {
			return c, err
		}
		c.Manifest = chosen.Digest
		if doc, err = image.ParseDocument(d.find(c.Manifest), chosen.MediaType); err != nil || doc.IsIndex() {
			return c, errors.Join(fmt.Errorf("%s is not a manifest", c.Manifest), err)
		}
	}
	if err == nil {
		c.Config = doc.Config.Digest
	}
	if d.find(c.Config) == nil {
		return c, fmt.Errorf("%w: no document has the digest %s", image.ErrMismatch, c.Config)
	}
	config, err := image.ParseConfig(d.find(c.Config))
	switch {
	case err != nil:
		return c, fmt.Errorf("configuration %s: %w", c.Config, err)
	case len(config.DiffIDs) > image.LayersMax:
		return c, fmt.Errorf("%d layers; at most %d can be stacked", len(config.DiffIDs), image.LayersMax)
	case config.Platform.Architecture != "" && config.Platform.Architecture != platform.Architecture:
		return c, fmt.Errorf("it is made for %s, not for %s", config.Platform, platform)
	}
	c.Platform, c.DiffIDs = config.Platform, config.DiffIDs
	return c, nil
}
