package names

import (
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/network/overlay"
	views "github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

// timestampStep is more than a step of the clock that files get their times from. A directory
// that has changed this recently may change again and keep its time.
const timestampStep = 50 * time.Millisecond

// overlays knows this machine's overlay networks, and reads a file again only when it is replaced.
type overlays struct {
	dir overlay.Dir
	log *slog.Logger

	mu       sync.Mutex
	listed   fs.FileInfo // of the directory when it was listed; nil: list it again
	networks []*overlayNetwork
}

// overlayNetwork is what the DNS needs of a network. It is never changed.
type overlayNetwork struct {
	read     fs.FileInfo // of its file
	name     unit.Network
	own      views.Peer
	blocks   []netip.Prefix
	hosts    map[string]netip.Addr
	scrapers []unit.Name
	names    map[string]views.Service
	at       map[netip.Addr]views.Service
}

// all returns the networks in the order of their names.
func (o *overlays) all() []*overlayNetwork {
	now := time.Now()
	info, err := os.Stat(string(o.dir))
	if err != nil {
		return nil // the directory comes with the first overlay network
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if unchanged(o.listed, info) {
		return o.networks
	}
	entries, err := os.ReadDir(string(o.dir))
	if err != nil {
		o.log.Warn("names of overlay networks may be out of date", "error", err)
	} else {
		var networks []*overlayNetwork
		for _, e := range entries {
			if n := o.load(unit.Network(e.Name())); n != nil {
				networks = append(networks, n)
			}
		}
		o.networks = networks
	}
	if o.listed = info; now.Sub(info.ModTime()).Abs() < timestampStep {
		o.listed = nil
	}
	return o.networks
}

func unchanged(before, now fs.FileInfo) bool {
	return before != nil && os.SameFile(before, now) && now.ModTime().Equal(before.ModTime())
}

// load returns a network; nil: there is none of that name. One whose file is damaged stays as it
// was, so that its names lead nowhere else.
func (o *overlays) load(name unit.Network) *overlayNetwork {
	info, err := os.Stat(filepath.Join(string(o.dir), string(name)))
	if err != nil || name.Service() == "" { // the latter is being written
		return nil
	}
	var old *overlayNetwork
	if i := slices.IndexFunc(o.networks, func(n *overlayNetwork) bool { return n.name == name }); i >= 0 {
		if old = o.networks[i]; unchanged(old.read, info) {
			return old
		}
	}
	s, err := o.dir.Get(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		o.log.Warn("names of overlay networks may be out of date", "error", err)
		return old
	}
	n := &overlayNetwork{
		info, name, s.Own, s.Blocks, s.Hosts, s.Scrapers, map[string]views.Service{}, map[netip.Addr]views.Service{},
	}
	for _, service := range s.Services {
		n.names[service.Name], n.at[service.Address] = service, service
	}
	return n
}
