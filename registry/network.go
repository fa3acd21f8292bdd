package registry

import (
	"strings"

	"github.com/clusterd/clusterd/unit"
)

const (
	subnetsPart = "slices"
	namesPart   = "names"
)

func NetworkKey(n unit.Network) string                     { return NetworksPrefix + string(n) }
func SubnetsOf(n unit.Network) string                      { return NetworkKey(n) + "/" + subnetsPart + "/" }
func SubnetKey(n unit.Network, m MachineID) string         { return SubnetsOf(n) + string(m) }
func ServiceAddressesOf(n unit.Network) string             { return NetworkKey(n) + "/" + namesPart + "/" }
func ServiceAddressKey(n unit.Network, name string) string { return ServiceAddressesOf(n) + name }
func TunnelKey(m MachineID) string                         { return TunnelsPrefix + string(m) }

// CutNetworkKey splits what follows [NetworksPrefix] in a key. A [MachineSubnet] has a machine, a
// [ServiceAddress] has a name, and the [Network] itself has neither. ok is false for other keys.
func CutNetworkKey(rest string) (n unit.Network, m MachineID, name string, ok bool) {
	network, rest, below := strings.Cut(rest, "/")
	switch part, last, _ := strings.Cut(rest, "/"); {
	case !below:
		return unit.Network(network), "", "", true
	case part == subnetsPart && last != "":
		return unit.Network(network), MachineID(last), "", true
	case part == namesPart && last != "":
		return unit.Network(network), "", last, true
	}
	return "", "", "", false
}

// IsServiceName says whether a name can have a [ServiceAddress]: it fits in DNS, and in a key.
func IsServiceName(name string) bool {
	return name != "" && len(name) <= 253 && !strings.ContainsAny(name, "/\x00")
}

// Lacks returns why the network is full; unspecified if it is not, or n is nil.
func (n *Network) Lacks() Shortage {
	if n.GetFull() == "" {
		return Shortage_SHORTAGE_UNSPECIFIED
	}
	return n.Shortage
}
