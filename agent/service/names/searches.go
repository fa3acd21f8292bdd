package names

import (
	"net/netip"
	"sync"
	"time"
)

// searches remembers for a moment who got no address for a name of ours.
//
// The resolvers of glibc and Go then try the next search domain, and no reply stops both. On
// the wire that next question is the same as one that a program has written in full, which
// must be passed on. Only the question before it tells them apart.
type searches struct {
	mu          sync.Mutex
	recent, old map[search]searchEnd // old is dropped as a whole
	begun       time.Time            // of recent
}

// search is a caller's look-up of a name without a domain.
type search struct {
	from  netip.Addr
	name  string
	qtype uint16
}

type searchEnd struct {
	rcode int // for its further questions
	at    time.Time
}

const (
	// searchFor is how long a search may go on. Resolvers repeat a lost question after five seconds.
	searchFor = 6 * time.Second
	// searchesMax bounds each of the two maps.
	searchesMax = 1 << 15
)

// end notes that a search is to find nothing more.
func (s *searches) end(key search, rcode int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.begun) > searchFor || len(s.recent) >= searchesMax {
		s.old, s.recent, s.begun = s.recent, map[search]searchEnd{}, now
	}
	s.recent[key] = searchEnd{rcode, now}
}

// ended returns the code that end was given for a search that may still go on.
func (s *searches) ended(key search) (rcode int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.recent[key]
	if !ok {
		e, ok = s.old[key]
	}
	return e.rcode, ok && time.Since(e.at) <= searchFor
}
