package image

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/run"
)

// Bounds of the signatures of one image.
const (
	SignaturesMax      = 64
	SignaturesBytesMax = 1 << 20 // as they are stored
)

// Signature is what somebody claims to be a signature of an image. Either Bundle is set, or
// the rest, which is a layer of cosign's .sig tag.
type Signature struct {
	Bundle      []byte            `json:"bundle,omitempty"` // Sigstore's, in JSON
	Payload     []byte            `json:"payload,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

// EncodeSignatures writes signatures in the form of [Store.Signatures]: each once, and from the
// first on as many as the bounds allow. left is the number of those that didn't fit.
func EncodeSignatures(all []Signature) (data []byte, left int) {
	var lines [][]byte
	size := 0
	for _, s := range all {
		line, err := json.Marshal(s)
		if err != nil {
			panic(fmt.Sprintf("encode signature %v: %v", s, err))
		}
		line = append(line, '\n')
		switch {
		case slices.ContainsFunc(lines, func(l []byte) bool { return bytes.Equal(l, line) }):
		case len(lines) == SignaturesMax || size+len(line) > SignaturesBytesMax:
			left++
		default:
			lines, size = append(lines, line), size+len(line)
		}
	}
	return slices.Concat(lines...), left
}

// DecodeSignatures reads what [EncodeSignatures] writes.
func DecodeSignatures(data []byte) (all []Signature, err error) {
	if len(data) > SignaturesBytesMax || bytes.Count(data, []byte("\n")) > SignaturesMax {
		return nil, fmt.Errorf("more than %d signatures or %d bytes", SignaturesMax, SignaturesBytesMax)
	}
	for line := range bytes.Lines(data) {
		var s Signature
		if err := json.Unmarshal(line, &s); err != nil {
			return nil, fmt.Errorf("not a signature: %w", err)
		}
		if len(s.Bundle) == 0 && len(s.Payload) == 0 {
			return nil, errors.New("not a signature: it is empty")
		}
		all = append(all, s)
	}
	return all, nil
}

func (s *Store) signaturesPath(d Digest) string { return filepath.Join(s.dir, "signatures", d.Hex()) }

// Signatures returns the signatures that are stored with the image whose [Image.Digest] is d,
// for [Session.PutSignatures] on another machine. Nil: there are none that can be read.
func (s *Store) Signatures(d Digest) []byte {
	if _, err := ParseDigest(string(d)); err != nil {
		return nil
	}
	data, err := os.ReadFile(s.signaturesPath(d))
	if err != nil || len(data) == 0 {
		return nil
	}
	return data
}

// PutSignatures adds signatures to those of the image whose [Image.Digest] is d. data is not
// trusted: nothing is verified, and no stored signature gives way to it. If not all fit, those
// that do are kept, and an error is returned. Empty data does nothing.
func (x *Session) PutSignatures(d Digest, data []byte) error {
	if len(data) == 0 {
		return nil
	}
	more, err := DecodeSignatures(data)
	left := 0
	if err == nil {
		left, err = x.mergeSignatures(d, nil, more)
	}
	if left > 0 && err == nil {
		err = fmt.Errorf("%d don't fit: an image can have %d signatures with %d bytes in all", left, SignaturesMax, SignaturesBytesMax)
	}
	if err != nil {
		return fmt.Errorf("keep signatures of %s: %w", d, err)
	}
	return nil
}

// mergeSignatures stores signatures before and after those that are there.
func (x *Session) mergeSignatures(d Digest, before, after []Signature) (left int, err error) {
	if _, err := ParseDigest(string(d)); err != nil {
		return 0, err
	}
	if err := x.Claim(d); err != nil {
		return 0, err
	}
	lock, err := waitLock(context.Background(), filepath.Join(x.store.dir, "locks", "signatures"), unix.LOCK_EX)
	if err != nil {
		return 0, err
	}
	defer lock.release()
	old, err := os.ReadFile(x.store.signaturesPath(d))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	here, _ := DecodeSignatures(old) // a damaged file is replaced
	data, left := EncodeSignatures(slices.Concat(before, here, after))
	if bytes.Equal(data, old) {
		return left, nil
	}
	return left, x.store.writeFile(x.store.signaturesPath(d), data)
}

// PutVerdict records that the caller has verified sig as by's signature of signed, which is
// img.Digest or img.Manifest. sig is stored first, so unverified signatures give way to it.
func (x *Session) PutVerdict(img *Image, signed Digest, by run.Signer, sig Signature) error {
	_, err := x.mergeSignatures(img.Digest, []Signature{sig}, nil)
	if err == nil {
		err = x.store.writeFile(x.store.signaturesPath(signed)+"."+by.ID(), nil)
	}
	if err != nil {
		return fmt.Errorf("keep the signature of %s: %w", signed, err)
	}
	return nil
}

// Signable returns the digests whose signatures count for img: its index's, and its manifest's.
func (img *Image) Signable() []Digest { return slices.Compact([]Digest{img.Digest, img.Manifest}) }

func (s *Store) hasVerdict(img *Image, by run.Signer) bool {
	id := by.ID()
	return slices.ContainsFunc(img.Signable(), func(d Digest) bool { return unix.Access(s.signaturesPath(d)+"."+id, unix.F_OK) == nil })
}

// Held returns the images that containers hold, by holder. Only Ref, Digest and Manifest are set.
func (s *Store) Held() (map[string]*Image, error) {
	leases, err := s.leases()
	held := map[string]*Image{}
	for holder, l := range leases {
		held[holder] = &Image{Ref: l.Ref, Digest: l.Digest, Manifest: l.Manifest}
	}
	return held, err
}
