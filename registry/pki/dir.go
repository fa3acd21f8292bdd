package pki

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/smallfile"
)

// Dir is the directory of a machine's certificates and keys, usually
// /var/lib/clusterd/pki. Everything in it is readable by root alone.
type Dir struct{ Path string }

// The files of a Dir. CAKey and the peer files are only on control machines.
const (
	CACertificate      = "ca.crt"
	CAKey              = "ca.key"
	MachineCertificate = "machine.crt" // for role machine or control
	MachineKey         = "machine.key"
	PeerCACertificate  = "peer-ca.crt"
	PeerCAKey          = "peer-ca.key"
	PeerCertificate    = "peer.crt"
	PeerKey            = "peer.key"
	GossipKey          = "gossip.key"
	RevokedNames       = "revoked.json" // see Revoked
	RemovedMachines    = "removed.json" // the same, by machine id
)

// File is the path of one of its files.
func (d Dir) File(name string) string { return filepath.Join(d.Path, name) }

// Has says whether a file is there.
func (d Dir) Has(name string) bool {
	_, err := os.Stat(d.File(name))
	return err == nil
}

// Read returns a file's bytes. A file that isn't there is an fs.ErrNotExist.
func (d Dir) Read(name string) ([]byte, error) {
	data, err := os.ReadFile(d.File(name))
	if err != nil {
		return nil, fmt.Errorf("read credentials: %w", err)
	}
	return data, nil
}

// Certificate reads one of its certificates.
func (d Dir) Certificate(name string) (*x509.Certificate, error) {
	text, err := d.Read(name)
	if err != nil {
		return nil, err
	}
	return ParseCertificate(text)
}

// Key reads one of its private keys.
func (d Dir) Key(name string) (*ecdsa.PrivateKey, error) {
	text, err := d.Read(name)
	if err != nil {
		return nil, err
	}
	return ParseKey(text)
}

// Write puts a file in place whole or not at all, with mode 0600.
func (d Dir) Write(name string, data []byte) error {
	err := os.MkdirAll(d.Path, 0o700)
	if err == nil {
		err = atomicfile.WriteSync(d.Path, d.File(name), data)
	}
	if err != nil {
		return fmt.Errorf("write credentials: %w", err)
	}
	return nil
}

// removeTemporaries deletes what interrupted writes have left. Such a copy of a key would outlast a
// demotion and a rotation.
func (d Dir) removeTemporaries() error {
	entries, err := os.ReadDir(d.Path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read credentials: %w", err)
	}
	for _, entry := range entries {
		name := entry.Name()
		if !atomicfile.IsTemporary(name) && !isPreviousTemporary(name) {
			continue
		}
		if err := d.Remove(name); err != nil {
			return err
		}
	}
	return nil
}

// Remove deletes a file; one that isn't there is not an error.
func (d Dir) Remove(name string) error {
	err := os.Remove(d.File(name))
	if err == nil {
		err = atomicfile.SyncDir(d.Path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove credentials: %w", err)
	}
	return nil
}

// Authority reads the cluster's authority with its key.
func (d Dir) Authority() (*Authority, error) {
	a, err := d.authority(CACertificate, CAKey)
	if err == nil {
		a.Other, _, err = d.otherAuthorities()
	}
	return a, err
}

// PeerAuthority reads the authority of etcd's members with its key.
func (d Dir) PeerAuthority() (*Authority, error) {
	a, err := d.authority(PeerCACertificate, PeerCAKey)
	if err == nil {
		_, a.Other, err = d.otherAuthorities()
	}
	return a, err
}

func (d Dir) authority(certName, keyName string) (*Authority, error) {
	cert, err := d.Read(certName)
	if err != nil {
		return nil, err
	}
	key, err := d.Read(keyName)
	if err != nil {
		return nil, err
	}
	a, err := ParseAuthority(cert, key)
	if err != nil {
		return nil, fmt.Errorf("%s, %s: %w", d.File(certName), d.File(keyName), err)
	}
	return a, nil
}

// WriteAuthority and WritePeerAuthority keep an authority with its key.
func (d Dir) WriteAuthority(a *Authority) error { return d.writeAuthority(a, CACertificate, CAKey) }

// WritePeerAuthority keeps the authority of etcd's members.
func (d Dir) WritePeerAuthority(a *Authority) error {
	return d.writeAuthority(a, PeerCACertificate, PeerCAKey)
}

func (d Dir) writeAuthority(a *Authority, certName, keyName string) error {
	key, err := a.KeyPEM()
	if err != nil {
		return err
	}
	if err := d.Write(keyName, key); err != nil {
		return err
	}
	return d.Write(certName, a.CertificatePEM())
}

// Machine reads this machine's own credentials.
func (d Dir) Machine() (*Credentials, error) {
	if !d.Has(RingFile) {
		return ReadCredentials(d.File(CACertificate), d.File(MachineCertificate), d.File(MachineKey))
	}
	c := &Credentials{now: time.Now}
	if err := d.Reload(c); err != nil {
		return nil, err
	}
	return c, nil
}

// Reload replaces credentials with this machine's files.
func (d Dir) Reload(c *Credentials) error {
	trust, noTrust := d.TrustPEM()
	cert, noCert := d.Read(MachineCertificate)
	key, noKey := d.Read(MachineKey)
	if err := cmp.Or(noTrust, noCert, noKey); err != nil {
		return err
	}
	if err := c.Replace(trust, cert, key); err != nil {
		return fmt.Errorf("read credentials in %s: %w", d.Path, err)
	}
	return nil
}

// ReadCredentials reads credentials from files anywhere.
func ReadCredentials(caFile, certFile, keyFile string) (*Credentials, error) {
	var texts [3][]byte
	for i, name := range []string{caFile, certFile, keyFile} {
		data, err := smallfile.ReadText(name)
		if err != nil {
			return nil, fmt.Errorf("read credentials: %w", err)
		}
		texts[i] = data
	}
	c, err := NewCredentials(texts[0], texts[1], texts[2])
	if err != nil {
		return nil, fmt.Errorf("read credentials %s, %s and %s: %w", certFile, keyFile, caFile, err)
	}
	return c, nil
}

// Revoked holds a time for each name: certificates issued until then are revoked.
type Revoked map[string]time.Time

// Has says whether a certificate that was issued to name was revoked.
func (r Revoked) Has(name string, cert *x509.Certificate) bool {
	until, ok := r[name]
	return ok && !IssuedAt(cert).After(until)
}

// revokedFile is the form of RevokedNames and RemovedMachines: what one cluster revoked does not apply to another.
type revokedFile struct {
	Cluster string  `json:"cluster"`
	Revoked Revoked `json:"revoked"`
}

// ReadRevoked reads what WriteRevoked kept for this cluster in a file, if anything.
func (d Dir) ReadRevoked(name, cluster string) (Revoked, error) {
	text, err := d.Read(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var kept revokedFile
	if err := json.Unmarshal(text, &kept); err != nil {
		return nil, fmt.Errorf("read %s: %w", d.File(name), err)
	}
	if kept.Cluster != cluster {
		return nil, nil
	}
	return kept.Revoked, nil
}

// WriteRevoked keeps what is known in RevokedNames or RemovedMachines, for a start at which the
// registry doesn't answer.
func (d Dir) WriteRevoked(name, cluster string, revoked Revoked) error {
	text, err := json.Marshal(revokedFile{Cluster: cluster, Revoked: revoked})
	if err != nil {
		return fmt.Errorf("write credentials: %w", err)
	}
	return d.Write(name, text)
}
