package identity

import (
	"time"

	"github.com/clusterd/clusterd/registry/version"
)

// KeepMinVersion saves the minimum version that the registry has answered with. After a restore it may be lower.
func (s *Store) KeepMinVersion(n version.Number) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.MinVersion == n {
		return nil
	}
	changed := *s.Identity
	changed.MinVersion = n
	if err := Write(s.DataDir, &changed); err != nil {
		return err
	}
	s.MinVersion = n // only now, so that the next call repeats a write that has failed
	return nil
}

// RaiseMinVersion saves the minimum version in a running member's data. It never lowers the saved floor, because
// the data is behind while the member replays its log.
func (s *Store) RaiseMinVersion(n version.Number) error {
	if n <= s.Snapshot().MinVersion {
		return nil
	}
	return s.KeepMinVersion(n)
}

// PreparePeer writes the files with which an etcd member starts. It refuses if this program is
// below the saved floor.
func (c *Certificates) PreparePeer(now time.Time) error {
	if err := version.Check(version.Current, c.Self.Snapshot().MinVersion); err != nil {
		return err
	}
	if err := c.RenewPeer(now); err != nil {
		return err
	}
	return c.Self.writePeerTrust()
}
