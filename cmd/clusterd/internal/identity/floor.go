package identity

import (
	"errors"
	"time"

	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/feature/floor"
	"github.com/clusterd/clusterd/registry/feature/floor/peercert"
)

// PeerAuthorities issue and verify the certificates of etcd members.
func (s *Store) PeerAuthorities() peercert.Authorities {
	return peercert.Authorities{Dir: s.PKI, Cluster: s.Cluster}
}

// KeepFloor saves the floor that the registry has answered with. After a restore it may be lower.
func (s *Store) KeepFloor(n feature.Number) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Floor == n {
		return nil
	}
	changed := *s.Identity
	changed.Floor = n
	if err := Write(s.DataDir, &changed); err != nil {
		return err
	}
	s.Floor = n // only now, so that the next call repeats a write that has failed
	return nil
}

// RaiseFloor saves the floor in a running member's data, and reports whether it is new to the member's
// peers. It never lowers the floor, because the data is behind while the member replays its log.
func (c *Certificates) RaiseFloor(n feature.Number) (hasRisen bool, _ error) {
	if n <= c.enforced {
		return false, nil
	}
	if err := errors.Join(c.Self.KeepFloor(n), c.RenewPeer(time.Now())); err != nil {
		return false, err
	}
	c.enforced = n
	return true, nil
}

// PreparePeer writes the files with which an etcd member starts. It refuses if this program is
// below the saved floor.
func (c *Certificates) PreparePeer(now time.Time) error {
	c.enforced = c.Self.Snapshot().Floor
	if err := floor.Check(feature.Current, c.enforced); err != nil {
		return err
	}
	if err := c.RenewPeer(now); err != nil {
		return err
	}
	return c.Self.PeerAuthorities().WriteTrust()
}
