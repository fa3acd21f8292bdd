package names

import (
	"io/fs"
	"net/netip"
	"os"
	"strings"
	"sync"
)

// attached knows the named networks of this machine's containers, from the file that
// network.Dir.AttachedFile describes.
type attached struct {
	file string

	mu   sync.Mutex
	read fs.FileInfo // of the file when it was read
	of   map[netip.Addr][]string
}

// networks returns all names of the networks of the container with an address.
func (a *attached) networks(from netip.Addr) []string {
	info, err := os.Stat(a.file)
	if err != nil {
		return nil // no container has been on a named network
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.read != nil && os.SameFile(info, a.read) && info.ModTime().Equal(a.read.ModTime()) {
		return a.of[from]
	}
	if text, err := os.ReadFile(a.file); err == nil {
		a.read, a.of = info, map[netip.Addr][]string{}
		for line := range strings.Lines(string(text)) {
			first, names, _ := strings.Cut(line, " ")
			if address, err := netip.ParseAddr(first); err == nil {
				a.of[address] = strings.Fields(names)
			}
		}
	}
	return a.of[from]
}
