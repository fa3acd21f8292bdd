package clients

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io/fs"
	"math/bits"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/agent/network"
)

// ContainerNetworks returns the subnets that lead to containers from this machine. They are read once for
// a connection: a container's network exists before the container connects.
func (c *Conn) ContainerNetworks() ([]netip.Prefix, error) { return c.containerNetworks() }

// readContainerNetworks reads the kernel's routes from files, because the proxy may not use netlink.
func readContainerNetworks() ([]netip.Prefix, error) {
	routes4, err := os.ReadFile("/proc/self/net/route")
	if err != nil {
		return nil, err
	}
	routes6, err := os.ReadFile("/proc/self/net/ipv6_route")
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6 has no such file
		return nil, err
	}
	return containerNetworksIn(string(routes4), string(routes6)), nil
}

func containerNetworksIn(routes4, routes6 string) (found []netip.Prefix) {
	add := func(link string, to netip.Prefix) {
		if network.ForContainers(link) && to.Addr().IsGlobalUnicast() {
			found = append(found, to)
		}
	}
	for line := range strings.Lines(routes4) {
		if f := strings.Fields(line); len(f) >= 8 { // link, destination, …, mask
			add(f[0], parseRoute4(f[1], f[7]))
		}
	}
	for line := range strings.Lines(routes6) {
		if f := strings.Fields(line); len(f) >= 10 { // destination, prefix length, …, link
			add(f[9], parseRoute6(f[0], f[1]))
		}
	}
	return found
}

// parseRoute4 reads two hexadecimal numbers in the machine's byte order.
func parseRoute4(destination, mask string) netip.Prefix {
	number, _ := strconv.ParseUint(destination, 16, 32)
	ones, _ := strconv.ParseUint(mask, 16, 32)
	address, _ := netip.AddrFromSlice(binary.NativeEndian.AppendUint32(nil, uint32(number)))
	return netip.PrefixFrom(address, bits.OnesCount64(ones))
}

func parseRoute6(destination, length string) netip.Prefix {
	raw, _ := hex.DecodeString(destination)
	ones, _ := strconv.ParseUint(length, 16, 8)
	address, _ := netip.AddrFromSlice(raw)
	return netip.PrefixFrom(address, int(ones))
}
