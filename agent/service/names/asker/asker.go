package asker

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/linux/sockets"
)

// Sets tells the sets of sockets. It is safe for concurrent use. The zero value knows none.
type Sets struct {
	// Dir has a link for each service of a renamed set, whose target is the set's name.
	Dir string
	// Cgroups is where the cgroup file systems are mounted.
	Cgroups string

	mu      sync.Mutex
	changed time.Time         // of Dir, when known was emptied
	known   map[uint64]string // by cgroup ID
}

// knownMax bounds how many cgroups are remembered.
const knownMax = 4096

// Of returns the set of the program that has a local "udp" or "tcp" socket; empty: it has none.
func (s *Sets) Of(network string, socket netip.AddrPort) string {
	dir, err := os.Stat(s.Dir)
	if err != nil {
		return "" // it comes with the first such service
	}
	id := cgroupOf(network, socket)
	if id == 0 {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !dir.ModTime().Equal(s.changed) || len(s.known) >= knownMax {
		s.changed, s.known = dir.ModTime(), map[uint64]string{}
	}
	if _, ok := s.known[id]; !ok {
		s.known[id] = s.search(s.unified(), "", id)
	}
	return s.known[id]
}

func (s *Sets) unified() string {
	if _, err := os.Stat(filepath.Join(s.Cgroups, "cgroup.controllers")); err != nil {
		return filepath.Join(s.Cgroups, "unified")
	}
	return s.Cgroups
}

// search returns the set of a cgroup below dir, which is a slice or belongs to set.
func (s *Sets) search(dir, set string, id uint64) string {
	entries, _ := os.ReadDir(dir) // it may be gone
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		inner := set
		if inner == "" {
			inner, _ = os.Readlink(filepath.Join(s.Dir, strings.TrimPrefix(e.Name(), "_"))) // systemd escapes some names
		}
		if inner == "" && !strings.HasSuffix(e.Name(), ".slice") {
			continue
		}
		if sockets.HasID(e, id) {
			return inner
		}
		if found := s.search(filepath.Join(dir, e.Name()), inner, id); found != "" {
			return found
		}
	}
	return ""
}

// cgroupOf returns the ID of the cgroup in which a socket was made that can have sent a query; 0: unknown.
func cgroupOf(network string, from netip.AddrPort) uint64 {
	for _, s := range sockets.At(network, from.Port(), sockets.All) {
		hasOtherAddress := s.Bound != from.Addr().Unmap() && !s.Bound.IsUnspecified()
		hasOtherPeer := s.PeerPort != 0 && s.PeerPort != 53
		if s.Cgroup != 0 && !hasOtherAddress && !hasOtherPeer {
			return s.Cgroup
		}
	}
	return 0
}
