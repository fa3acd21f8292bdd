package pki

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"time"
)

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
