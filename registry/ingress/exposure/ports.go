package exposure

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/publish"
)

// IsPublicPort reports whether a published port is open to every network that reaches its machine: it
// names no address, or one that is neither private nor the machine's loopback.
func IsPublicPort(p publish.Port) bool {
	address, _ := netip.ParseAddr(p.Address) // none is all of the machine's
	address = address.Unmap()
	return !address.IsLoopback() && !address.IsPrivate() && !address.IsLinkLocalUnicast()
}

// MayPublish reports whether a unit's text may publish a port. It parses nothing.
func MayPublish(text []byte) bool {
	has := func(word string) bool { return bytes.Contains(text, []byte(word)) }
	return slices.ContainsFunc([]string{"ublish", "PodmanArgs", "docker", "podman", "nsrun"}, has)
}

// PublicPorts describes the public ports of a unit, such as "5432/tcp". f is its file as systemd gets it.
func PublicPorts(name unit.Name, f *unit.File) (ports []string) {
	for _, written := range f.RunFlags("publish") {
		value, _ := name.Expand(written) // what only the machine can expand is no port either
		p, err := publish.Parse(value)
		switch {
		case err == nil && IsPublicPort(p):
			ports = append(ports, describePort(p))
		case err != nil && !strings.HasPrefix(written, "127."): // a variable may leave out the address
			ports = append(ports, written)
		}
	}
	if f.Listening(name, &unit.Options{}).PublishesAll {
		ports = append(ports, "each exposed port")
	}
	slices.Sort(ports)
	return slices.Compact(ports)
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
