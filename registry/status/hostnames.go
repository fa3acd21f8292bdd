package status

import (
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// A cluster with more than scannedAlwaysMax machines is searched for shared host names only once in
// scanEvery. Each change of a unit makes a snapshot, which must not cost work for each machine.
const (
	scannedAlwaysMax = 100
	scanEvery        = 5 * time.Second
)

// hostnames remembers the machines' host names from one snapshot to the next.
type hostnames struct {
	mu      sync.Mutex
	scanned time.Time
	read    map[registry.MachineID]readHostname
	counts  map[string]int // of machines, by host name; it is replaced, and never changed
}

type readHostname struct {
	name     string
	modified registry.Revision // of the record that has it
}

// count returns how many machines have each host name. It decodes only the records that have changed.
func (h *hostnames) count(view registry.View, now time.Time) map[string]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.read) > scannedAlwaysMax && now.Sub(h.scanned).Abs() < scanEvery {
		return h.counts
	}
	read := make(map[registry.MachineID]readHostname, len(h.read))
	h.counts = make(map[string]int, len(h.read))
	for id, rec := range registry.Under[registry.MachineID](view, registry.MachinesPrefix) {
		host, isKnown := h.read[id]
		if !isKnown || host.modified != rec.Modified {
			record, _ := registry.Decode[registry.Machine](rec) // a damaged one has no host name
			host = readHostname{record.GetHostname(), rec.Modified}
		}
		read[id] = host
		h.counts[host.name]++
	}
	h.read = read
	h.scanned = now
	return h.counts
}

// IsSharedHostname says that several machines have a host name. It is safe for concurrent use.
func (p *Snapshot) IsSharedHostname(hostname string) bool {
	p.lookup.Lock()
	defer p.lookup.Unlock()
	if p.hostnames == nil {
		p.hostnames = p.Files.hostnames.count(p.View, p.Now)
	}
	return hostname != "" && p.hostnames[hostname] > 1
}

// Called is what people call a machine. Other machines may be called the same.
func (p *Snapshot) Called(m registry.MachineID) string {
	return api.NameOfMachine(m, p.Machine(m).Record.GetHostname())
}

// CalledUniquely names a machine as [api.Machine.Called] does.
func (p *Snapshot) CalledUniquely(m registry.MachineID) string {
	hostname := p.Machine(m).Record.GetHostname()
	return api.Machine{ID: m, Hostname: hostname, SharesHostname: p.IsSharedHostname(hostname)}.Called()
}
