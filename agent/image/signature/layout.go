package signature

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/image"
)

// IsEntry says whether an entry of a layout's index.json is no image, but signatures or
// attestations of one.
func IsEntry(d image.Descriptor) bool {
	name := d.Annotations["org.opencontainers.image.ref.name"]
	tag, _, _ := strings.Cut(name[strings.LastIndexByte(name, ':')+1:], ".")
	_, err := image.ParseDigest(strings.Replace(tag, "-", ":", 1)) // sha256-HEX, sha256-HEX.sig
	kind := d.Annotations["kind"]
	return err == nil || kind == "dev.cosignproject.cosign/sigs" || kind == "dev.cosignproject.cosign/atts" || d.Annotations[predicateAnnotation] != ""
}

// FromLayout collects the signatures of d, and of the manifests that d lists, from an OCI layout,
// for [image.Session.PutSignatures]. Nil: there are none. open reads a file of the layout; its
// error wraps fs.ErrNotExist if there is none.
//
// cosign save writes the manifests of bundles as blobs that index.json doesn't list. They are
// found only if unlisted has the layout's blobs of at most [BytesMax] bytes.
func FromLayout(open func(name string) ([]byte, error), d image.Digest, unlisted ...image.Digest) ([]byte, error) {
	blob := func(desc image.Descriptor) ([]byte, error) {
		if _, err := image.ParseDigest(string(desc.Digest)); err != nil {
			return nil, err
		}
		return open("blobs/sha256/" + desc.Digest.Hex())
	}
	index, err := parse(open("index.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // docker's form
	}
	if err != nil {
		return nil, fmt.Errorf("read signatures: index.json: %w", err)
	}
	signable, manifests := []image.Digest{d}, slices.Clone(unlisted)
	top, _ := parse(blob(image.Descriptor{Digest: d})) // whoever reads the image reports this
	for _, m := range top.Manifests {
		signable = append(signable, m.Digest)
	}
	for _, m := range index.Manifests {
		if IsEntry(m.Descriptor) {
			manifests = append(manifests, m.Digest)
		}
	}
	slices.Sort(manifests)
	var all []image.Signature
	for _, m := range slices.Compact(manifests) {
		data, err := blob(image.Descriptor{Digest: m})
		if err != nil {
			return nil, fmt.Errorf("read signatures: %w", err)
		}
		doc, err := parse(data, nil)
		if err != nil || doc.Subject.Digest != "" && !slices.Contains(signable, doc.Subject.Digest) {
			continue // no manifest, or about another image
		}
		found, err := FromManifest(data, blob)
		if err != nil {
			return nil, fmt.Errorf("read signatures: %w", err)
		}
		all = append(all, slices.DeleteFunc(found, func(s image.Signature) bool {
			return s.Bundle == nil && !slices.Contains(signable, PayloadDigest(s.Payload))
		})...)
	}
	data, left := image.EncodeSignatures(all)
	if left > 0 {
		return nil, fmt.Errorf("read signatures: more than %d signatures or %d bytes", image.SignaturesMax, image.SignaturesBytesMax)
	}
	return data, nil
}

func parse(data []byte, err error) (doc document, _ error) {
	if err == nil {
		err = json.Unmarshal(data, &doc)
	}
	return doc, err
}
