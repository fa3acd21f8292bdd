package pki

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
)

// KeySet is one generation of a cluster's keys, as far as one machine or person may have it. The
// authorities' private keys and the peer authority are only on machines that run etcd.
type KeySet struct {
	CA          []byte `json:"ca"`
	CAKey       []byte `json:"caKey,omitempty"`
	PeerCA      []byte `json:"peerCA,omitempty"`
	PeerCAKey   []byte `json:"peerCAKey,omitempty"`
	GossipKey   []byte `json:"gossipKey,omitempty"`
	Certificate []byte `json:"certificate"` // the owner's, from this authority
}

// Pin names the set by its authority; it is empty for the zero set.
func (s KeySet) Pin() string {
	authority, err := ParseCertificate(s.CA)
	if err != nil {
		return ""
	}
	return Pin(authority)
}

// HasKeys reports whether the set has the private keys of the authorities.
func (s KeySet) HasKeys() bool { return len(s.CAKey) > 0 }

// files returns the set's parts by the names of their files in a [Dir].
func (s *KeySet) files() map[string]*[]byte {
	return map[string]*[]byte{
		CACertificate: &s.CA, CAKey: &s.CAKey, PeerCACertificate: &s.PeerCA, PeerCAKey: &s.PeerCAKey,
		GossipKey: &s.GossipKey, MachineCertificate: &s.Certificate,
	}
}

// Ring is the keys that a machine holds. Other is zero except during a rotation.
type Ring struct {
	Active KeySet // signs, seals and is shown to peers
	Other  KeySet // is accepted, too
	// MadeFor identifies the rotation for which this machine has made Other; 0: it has received Other.
	MadeFor int64
}

// Holding names the keys of a [Ring] by their pins.
type Holding struct {
	Active  string `json:"active"`
	Other   string `json:"other,omitempty"`
	HasKeys bool   `json:"hasKeys,omitempty"` // of all its sets
}

// Holding names the ring's keys.
func (r Ring) Holding() Holding {
	other := r.Other.Pin()
	return Holding{Active: r.Active.Pin(), Other: other, HasKeys: r.Active.HasKeys() && (other == "" || r.Other.HasKeys())}
}

// Set returns the ring's set with a pin.
func (r Ring) Set(pin string) (_ KeySet, found bool) {
	for _, set := range []KeySet{r.Active, r.Other} {
		if pin != "" && set.Pin() == pin {
			return set, true
		}
	}
	return KeySet{}, false
}

// TrustPEM is the certificates of the ring's authorities, the active one first.
func (r Ring) TrustPEM() []byte { return slices.Concat(r.Active.CA, r.Other.CA) }

// RingFile exists only during a rotation. The active set is in the plain files, where etcd
// looks for it. Those can't be replaced at once, so RingFile is written first, with all that
// they are to hold. It names both authorities, so a reader can use any mixture of old and new files.
const RingFile = "rotation.json"

type ringFile struct {
	Incoming *KeySet `json:"incoming,omitempty"` // the active set, until the plain files have all of it
	Other    KeySet  `json:"other"`
	Trust    []byte  `json:"trust"`
	MadeFor  int64   `json:"madeFor,omitempty"`
}

// readRingFile returns the zero value outside a rotation.
func (d Dir) readRingFile() (kept ringFile, _ error) {
	text, err := d.Read(RingFile)
	if errors.Is(err, fs.ErrNotExist) {
		return kept, nil
	}
	if err != nil {
		return kept, err
	}
	if err := json.Unmarshal(text, &kept); err != nil {
		return kept, fmt.Errorf("read %s: %w", d.File(RingFile), err)
	}
	return kept, nil
}

func (d Dir) writeRingFile(kept ringFile) error {
	text, err := json.Marshal(kept)
	if err != nil {
		return fmt.Errorf("write credentials: %w", err)
	}
	return d.Write(RingFile, text)
}

// Ring reads this machine's keys.
func (d Dir) Ring() (Ring, error) {
	kept, err := d.readRingFile()
	if err != nil {
		return Ring{}, err
	}
	ring := Ring{Other: kept.Other, MadeFor: kept.MadeFor}
	if kept.Incoming != nil {
		ring.Active = *kept.Incoming
		return ring, nil
	}
	for name, part := range ring.Active.files() {
		*part, err = d.Read(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return Ring{}, err
		}
	}
	return ring, nil
}

// WriteRing replaces this machine's keys. After a power cut, [Dir.Recover] completes it.
func (d Dir) WriteRing(r Ring) error {
	was, err := d.Ring()
	if err != nil {
		return err
	}
	// Until the plain files are complete, their certificate may be from the authority that goes.
	trust := slices.Concat(r.TrustPEM(), was.Active.CA)
	kept := ringFile{Incoming: &r.Active, Other: r.Other, Trust: trust, MadeFor: r.MadeFor}
	if err := d.writeRingFile(kept); err != nil {
		return err
	}
	return d.finishRing()
}

// Recover cleans up after a crash or a power cut. Nothing else may be writing to the directory.
func (d Dir) Recover() error {
	if err := d.removeTemporaries(); err != nil {
		return err
	}
	return d.finishRing()
}

// finishRing completes a [Dir.WriteRing] that was interrupted, if there was one.
func (d Dir) finishRing() error {
	kept, err := d.readRingFile()
	if err != nil || kept.Incoming == nil {
		return err
	}
	for name, part := range kept.Incoming.files() {
		if err := d.putOrRemove(name, *part); err != nil {
			return err
		}
	}
	if len(kept.Other.CA) == 0 {
		return d.Remove(RingFile)
	}
	kept.Trust = Ring{Active: *kept.Incoming, Other: kept.Other}.TrustPEM()
	kept.Incoming = nil
	return d.writeRingFile(kept)
}

func (d Dir) putOrRemove(name string, data []byte) error {
	if len(data) == 0 {
		return d.Remove(name)
	}
	if has, err := d.Read(name); err == nil && bytes.Equal(has, data) {
		return nil
	}
	return d.Write(name, data)
}

// DropOtherKeys deletes the private keys of the ring's other set, if it has any.
func (d Dir) DropOtherKeys() error {
	kept, err := d.readRingFile()
	if err != nil || !kept.Other.HasKeys() {
		return err
	}
	kept.Other.CAKey = nil
	kept.Other.PeerCAKey = nil
	return d.writeRingFile(kept)
}

// TrustPEM reads the certificates of all authorities that this machine accepts.
func (d Dir) TrustPEM() ([]byte, error) {
	active, err := d.Read(CACertificate)
	if err != nil {
		return nil, err
	}
	kept, err := d.readRingFile()
	if err != nil || len(kept.Trust) == 0 {
		return active, err
	}
	return kept.Trust, nil
}

// Authorities returns the set's two authorities with their private keys.
func (s KeySet) Authorities() (cluster, peer *Authority, err error) {
	if cluster, err = ParseAuthority(s.CA, s.CAKey); err != nil {
		return nil, nil, err
	}
	peer, err = ParseAuthority(s.PeerCA, s.PeerCAKey)
	return cluster, peer, err
}

// otherAuthorities returns nil unless this machine has the private keys of a second set.
func (d Dir) otherAuthorities() (cluster, peer *Authority, _ error) {
	kept, err := d.readRingFile()
	if err != nil || !kept.Other.HasKeys() {
		return nil, nil, err
	}
	return kept.Other.Authorities()
}
