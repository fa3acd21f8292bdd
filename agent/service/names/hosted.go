package names

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/dump"
)

// A listing of the links waits for the kernel's lock of all networks, which each start and end of a
// container takes. No question is read meanwhile, and in a flood the socket then overflows. So a listing
// that is in use is renewed in the background after relistAfter, and serves until listingLasts.
const relistAfter, listingLasts = time.Second, 30 * time.Second

// Hosted knows the addresses of this machine and of the containers on it. Make it with NewHosted.
type Hosted struct {
	list func() []net.IPNet

	mu       sync.Mutex
	subnets  []net.IPNet
	listed   time.Time // when the listing of subnets began
	renewing bool
}

// NewHosted returns a Hosted that asks the kernel.
func NewHosted() *Hosted { return &Hosted{list: listHosted} }

// Contains says whether an address is this machine's, or of a container on it. Only a new listing denies that.
func (h *Hosted) Contains(a netip.Addr) bool {
	has := func(subnet net.IPNet) bool { return subnet.Contains(a.AsSlice()) }
	return a.IsLoopback() || slices.ContainsFunc(h.recent(), has) || slices.ContainsFunc(h.relist(), has)
}

// recent returns the last listing unless that is too old, and doesn't wait.
func (h *Hosted) recent() []net.IPNet {
	h.mu.Lock()
	defer h.mu.Unlock()
	age := time.Since(h.listed)
	if age > listingLasts {
		return nil
	}
	if age > relistAfter && !h.renewing {
		h.renewing = true
		go func() {
			h.relist()
			h.mu.Lock()
			defer h.mu.Unlock()
			h.renewing = false
		}()
	}
	return h.subnets
}

func (h *Hosted) relist() []net.IPNet {
	began := time.Now()
	subnets := h.list()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !began.Before(h.listed) {
		h.subnets, h.listed = subnets, began
	}
	return subnets
}

// listHosted returns the machine's addresses, with their subnets if containers are on their links.
func listHosted() (subnets []net.IPNet) {
	links, addresses, _ := dump.Interfaces() // an address that was found counts, whatever else is missing
	bridges := map[int]bool{}
	for _, l := range links {
		if strings.HasPrefix(l.Attrs().Name, network.CablePrefix) {
			bridges[l.Attrs().MasterIndex] = true
		}
	}
	for _, has := range addresses {
		subnet := *has.IPNet
		if !bridges[has.LinkIndex] {
			subnet = *netlink.NewIPNet(has.IP)
		}
		subnets = append(subnets, subnet)
	}
	return subnets
}
