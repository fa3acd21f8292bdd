package api

import (
	"context"
	"iter"
	"strings"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
)

// NamesRequest asks where names lead; none means every name there is. With Follow, each
// change is reported, too.
type NamesRequest struct {
	Names  []string `json:"names,omitempty"`
	Follow bool     `json:"follow,omitempty"`
	// Machine asks for the names that units on this machine have, in place of Names.
	Machine apitypes.MachineID `json:"machine,omitempty"`
}

// NamedUnits is what one name leads to; the name is unknown if Places is empty.
type NamedUnits struct {
	Name   string  `json:"name"`
	Places []Place `json:"places,omitempty"`
	// Aliases answers a name from [NetworkName]: the container names, aliases and host names
	// that units declare on the network, running or not, sorted. A name that its unit has in
	// the whole cluster, too, is not among them.
	Aliases []string `json:"aliases,omitempty"`
	// Reserved says that the name belongs to a set applied with --as, even if no unit has it.
	Reserved bool `json:"reserved,omitempty"`
	// Ingress answers the names that name servers follow for the ingress; nil: it is disabled.
	Ingress *IngressNames `json:"ingress,omitempty"`
}

// IngressNames is what a name server needs to lead containers to the ingress. Its lists are sorted.
type IngressNames struct {
	// Hosts are digests of the routed names and wildcards, since not every machine may list them.
	Hosts []string `json:"hosts,omitempty"`
	// Inside are the patterns of the routed names for which outside DNS is not asked.
	Inside []string `json:"inside,omitempty"`
	// Addresses are those of the ingress machines that get new connections.
	Addresses []string `json:"addresses,omitempty"`
}

// NearbyName is the name to ask for to get, as aliases, the names that the units of the caller's machine
// are likely to look up: those of their sets, their dependencies, and the units in no set. A name server follows
// them, so that it knows them in an outage.
const NearbyName = "nearby:"

// NearbyPlacesMax is how many places a name may have to be followed while nobody asks for it.
const NearbyPlacesMax = 16

// NetworkPrefix begins the names that [NetworkName] returns. No unit has such a name.
const NetworkPrefix = "network:"

// NetworkName is the name to ask for to get the aliases on a container network, which is
// given as in Network=.
func NetworkName(network string) string { return NetworkPrefix + strings.ToLower(network) }

// Place is a unit on one machine, as seen by clients that look it up by name.
type Place struct {
	Unit     unit.Name          `json:"unit"`
	Machine  apitypes.MachineID `json:"machine,omitempty"`
	Hostname string             `json:"hostname,omitempty"`
	Address  string             `json:"address,omitempty"`
	Ports    []NamedPort        `json:"ports,omitempty"`
	// LeftOut says why the name doesn't lead there now; empty: it does.
	LeftOut string `json:"leftOut,omitempty"`
	// Unpublished says that the unit is a container without a published port, so that
	// nothing reaches it at Address.
	Unpublished bool `json:"unpublished,omitempty"`
	// Namesake is another set's unit of the same short name, which a client might reach at Address
	// instead. The short name then doesn't lead to this place.
	Namesake unit.Name `json:"namesake,omitempty"`
	// Networks are the overlay networks on which their members reach it by this name.
	Networks []ServiceAddress `json:"networks,omitempty"`
}

// ServiceAddress is the address of a name on an overlay network.
type ServiceAddress struct {
	Network unit.Network `json:"network"`
	Address string       `json:"address"`
}

// NamedPort is a port of its machine at which a unit can be reached.
type NamedPort struct {
	Number   uint16 `json:"number"`
	Protocol string `json:"protocol"`
}

// Names reports where names lead. With Follow it also reports every change, until ctx
// ends or an error occurs. Without Follow the answer may be old: then it ends with an
// ExitNoAnswer error that says so.
func (c *Client) Names(ctx context.Context, r NamesRequest) iter.Seq2[NamedUnits, error] {
	return NamesCall.Lines(ctx, c, r, "follow names")
}

// NamesAt returns the names of units on the machine that has an address; there are none if
// no machine of the cluster has it. Only the socket for names answers this.
func (c *Client) NamesAt(ctx context.Context, address string) iter.Seq2[NamedUnits, error] {
	return NamesAtCall.At(address).Lines(ctx, c, None{}, "follow names")
}
