package exposure

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/publish"
)

// Reach says who can call a published port. A larger one admits more callers.
type Reach int

// The reaches.
const (
	Local      Reach = iota // the machine itself
	Private                 // the network of a private address
	Firewalled              // it has no address, so the machine's firewall decides
	Everybody
)

// Port is a port that a unit publishes, or a range of them.
type Port struct {
	Name      string // such as "5432/tcp"
	Written   string // the value of --publish; empty: --publish-all
	Reach     Reach
	IsGuarded bool // a route with an access rule leads to it

	inside publish.Port // only the container's side; zero if a variable hides that
}

// IsLike reports whether two ports admit the same callers in the same way.
func (p Port) IsLike(other Port) bool { return p.Name == other.Name && p.Reach == other.Reach }

// IsSameInside reports whether two ports lead to the same one of the container.
func (p Port) IsSameInside(other Port) bool { return p.inside == other.inside && p.inside.Inside != 0 }

// At returns the value that publishes a port without an address at one.
func (p Port) At(address string) string {
	written := strings.TrimPrefix(p.Written, ":")
	switch {
	case written == "":
		return address + ":PORT:PORT"
	case !strings.Contains(written, ":"):
		return address + "::" + written
	}
	return address + ":" + written
}

// Access is what a unit's file says about the ways to the unit.
type Access struct {
	Unit  // its Rules may be empty
	Ports []Port
}

// MayPublish reports whether a unit's text may publish a port. It parses nothing.
func MayPublish(text []byte) bool {
	has := func(word string) bool { return bytes.Contains(text, []byte(word)) }
	return slices.ContainsFunc([]string{"ublish", "PodmanArgs", "docker", "podman", "nsrun"}, has)
}

// Read is [AccessOf] for a text, which may be empty. It parses only one that may publish a port or have a route.
func Read(name unit.Name, text []byte) Access {
	if !MayPublish(text) && !bytes.Contains(text, []byte("Route")) {
		return Access{}
	}
	loaded, err := container.Load(name, text)
	if err != nil { // no machine gets such a text
		return Access{}
	}
	return AccessOf(name, loaded.File)
}

// AccessOf reads a unit's file, as systemd gets it.
func AccessOf(name unit.Name, f *unit.File) Access {
	a := Access{Unit: UnitOf(name, f)}
	a.Name = name
	for _, written := range f.RunFlags("publish") {
		port := readPort(name, written)
		port.IsGuarded = slices.ContainsFunc(a.guardedPorts(), port.leadsTo)
		a.Ports = append(a.Ports, port)
	}
	// An access rule closes no port of a script's container.
	for _, written := range unit.RunsOf(f).IndirectFlags("publish") {
		a.Ports = append(a.Ports, readPort(name, written))
	}
	publishesAll := len(f.RunFlags("publish-all")) > 0 && f.Listening(name, &unit.Options{}).PublishesAll
	if publishesAll || unit.RunsOf(f).PublishesAllIndirectly() {
		a.Ports = append(a.Ports, Port{Name: "each exposed port", Reach: Firewalled})
	}
	return a
}

// readPort goes by the colons of ADDRESS:PORT:PORT, because a variable may stand for any part.
func readPort(name unit.Name, written string) Port {
	port := Port{Name: written, Written: written, Reach: Firewalled}
	value, err := name.Expand(written)
	if err != nil { // only the machine can expand it
		value = written
	}
	parts := strings.Split(value, ":")
	port.inside, _ = publish.ParseExpose(parts[len(parts)-1])
	if address := strings.Join(parts[:max(0, len(parts)-2)], ":"); address != "" {
		port.Reach = reachOf(strings.Trim(address, "[]"))
	}
	if whole, err := publish.Parse(value); err == nil {
		port.Name = describePort(whole)
	}
	return port
}

// reachOf counts a variable as a public address.
func reachOf(text string) Reach {
	address, _ := netip.ParseAddr(text)
	switch address = address.Unmap(); {
	case address.IsLoopback():
		return Local
	case address.IsPrivate(), address.IsLinkLocalUnicast():
		return Private
	}
	return Everybody
}

func (p Port) leadsTo(inside uint16) bool {
	return p.inside.Protocol == "tcp" && p.inside.Inside <= inside && inside <= p.inside.InsideLast
}

func describePort(p publish.Port) string {
	if !p.Fixed() {
		return fmt.Sprintf("a free port for %d/%s", p.Inside, p.Protocol)
	}
	if p.Last != p.First {
		return fmt.Sprintf("%d-%d/%s", p.First, p.Last, p.Protocol)
	}
	return fmt.Sprintf("%d/%s", p.First, p.Protocol)
}
