package signature

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/image"
)

// Predicate is the type of the statement that cosign sign signs. Attestations have others.
const Predicate = "https://sigstore.dev/cosign/sign/v1"

// BytesMax bounds a bundle, a payload, and the manifest of a bundle.
const BytesMax = 128 << 10

const (
	typePayload         = "application/vnd.dev.cosign.simplesigning.v1+json"
	typeBundle          = "application/vnd.dev.sigstore.bundle" // a version follows
	typeEmpty           = "application/vnd.oci.empty.v1+json"
	predicateAnnotation = "dev.sigstore.bundle.predicateType"
)

// document is an index or a manifest that need not be an image's.
type document struct {
	Manifests []struct {
		image.Descriptor
		ArtifactType string
	}
	Layers      []image.Descriptor
	Subject     image.Descriptor
	Annotations map[string]string
}

func isAttestation(annotations map[string]string) bool {
	return annotations[predicateAnnotation] != "" && annotations[predicateAnnotation] != Predicate
}

// Referrers returns the manifests in a list of referrers that may hold signatures.
func Referrers(index []byte) (found []image.Digest, err error) {
	var doc document
	if err := json.Unmarshal(index, &doc); err != nil {
		return nil, fmt.Errorf("list of referrers: %w", err)
	}
	for _, m := range doc.Manifests {
		// Some registries give the type of the manifest's configuration.
		fits := strings.HasPrefix(m.ArtifactType, typeBundle) || m.ArtifactType == "" || m.ArtifactType == typeEmpty
		if _, err := image.ParseDigest(string(m.Digest)); err == nil && fits && !isAttestation(m.Annotations) {
			found = append(found, m.Digest)
		}
	}
	return found[max(0, len(found)-image.SignaturesMax):], nil
}

// FromManifest returns the signatures in a manifest's layers, which blob fetches. Those that
// can't be read are left out and named in the error, which is returned along with the rest.
func FromManifest(manifest []byte, blob func(image.Descriptor) ([]byte, error)) (found []image.Signature, err error) {
	var doc document
	if err := json.Unmarshal(manifest, &doc); err != nil {
		return nil, fmt.Errorf("manifest of signatures: %w", err)
	}
	if isAttestation(doc.Annotations) {
		return nil, nil
	}
	layers := slices.DeleteFunc(doc.Layers, func(l image.Descriptor) bool {
		return l.MediaType != typePayload && !strings.HasPrefix(l.MediaType, typeBundle)
	})
	var failed []error
	for _, l := range layers[max(0, len(layers)-image.SignaturesMax):] { // cosign appends the newest
		data, err := readLayer(l, blob)
		switch {
		case err != nil:
			failed = append(failed, fmt.Errorf("signature: %w", err))
		case l.MediaType == typePayload:
			found = append(found, image.Signature{Payload: data, Annotations: l.Annotations})
		default:
			found = append(found, image.Signature{Bundle: data})
		}
	}
	return found, errors.Join(failed...)
}

func readLayer(l image.Descriptor, blob func(image.Descriptor) ([]byte, error)) ([]byte, error) {
	if _, err := image.ParseDigest(string(l.Digest)); err != nil {
		return nil, err
	}
	if l.Size <= 0 || l.Size > BytesMax {
		return nil, fmt.Errorf("%s has %d bytes; the limit is %d", l.Digest, l.Size, BytesMax)
	}
	data, err := blob(l)
	if err != nil {
		return nil, err
	}
	return data, l.Digest.Verify(data)
}

// PayloadDigest returns the digest that the payload of a .sig layer is about; empty if it is
// not a payload of cosign.
func PayloadDigest(payload []byte) image.Digest {
	var p struct {
		Critical struct {
			Type  string
			Image struct {
				Digest image.Digest `json:"docker-manifest-digest"`
			}
		}
	}
	if json.Unmarshal(payload, &p) != nil || p.Critical.Type != "cosign container image signature" {
		return ""
	}
	return p.Critical.Image.Digest
}
