package overlayd

import (
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/network/overlay"
)

// starts knows since when the service has had each peer, by its key.
type starts struct {
	mu    sync.Mutex
	since map[string]time.Time
}

func (s *starts) note(states []overlay.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.since
	s.since = map[string]time.Time{}
	for _, state := range states {
		for _, p := range state.Peers {
			if s.since[p.Key] = before[p.Key]; before[p.Key].IsZero() {
				s.since[p.Key] = time.Now()
			}
		}
	}
}

// recent returns the peers that have not had the time for a start and a repeated handshake.
func (s *starts) recent() (keys []string) {
	const handshakeRetry = 5 * time.Second
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, since := range s.since {
		if time.Since(since) < startMax+handshakeRetry {
			keys = append(keys, key)
		}
	}
	return keys
}

// starting returns the recent peers that have never answered.
func (k *daemon) starting() []string {
	k.paths.mu.Lock()
	defer k.paths.mu.Unlock()
	answered := map[string]bool{}
	for key := range k.paths.mtus {
		answered[key.String()] = true
	}
	return slices.DeleteFunc(k.starts.recent(), func(key string) bool { return answered[key] })
}
