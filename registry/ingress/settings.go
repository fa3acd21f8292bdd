package ingress

import (
	"net/netip"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/network/floating"
)

// AskedMax is how many ingress machines [ShowCall] asks for the state of their proxies.
const AskedMax = 64

// Settings are what an operator chooses for the ingress.
type Settings struct {
	// Machines names the ingress machines, or Metadata selects them as MachineMetadata= does.
	// Without either, all machines are.
	Machines       []string       `json:"machines,omitempty"`
	Metadata       string         `json:"metadata,omitempty"`
	ACME           ACME           `json:"acme,omitzero"`
	TrustedProxies []netip.Prefix `json:"trustedProxies,omitempty"`
	Addresses      []netip.Prefix `json:"addresses,omitempty"`
	// ResolveInside are the patterns of the routed names that lead containers to the ingress,
	// whatever outside DNS says. nil keeps the present ones.
	ResolveInside []string `json:"resolveInside,omitzero"`
	// Provider says how Addresses reach the machines. nil keeps the present one, too.
	Provider *floating.Provider `json:"provider,omitempty"`
	// LocalPorts are the two ports of [registry.IngressPorts], or none. nil keeps the present ones, too.
	LocalPorts []uint16 `json:"localPorts,omitzero"`
	// DNS01 needs ACME. nil keeps the present settings, too.
	DNS01 *DNS01 `json:"dns01,omitempty"`
}

// State is the answer of [ShowCall] and [EnableCall].
type State struct {
	Enabled  bool      `json:"enabled"`
	Settings Settings  `json:"settings"` // its machines by their IDs
	Machines []Machine `json:"machines"` // the ingress machines
	// Holder is the machine that has the floating addresses; zero: none.
	Holder   api.MachineName `json:"holder,omitzero"`
	Warnings []string        `json:"warnings,omitempty"`
	Stale    time.Duration   `json:"stale,omitempty"` // how old it is, if the registry doesn't answer
	// Unconfirmed says that the holder's command has not told the provider of all addresses.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// Machine is an ingress machine.
type Machine struct {
	api.MachineName
	State    string `json:"state"`              // as [api.Machine.State]
	Serving  bool   `json:"serving"`            // its proxy was asked, and has no problem
	Starting bool   `json:"starting,omitempty"` // its proxy was asked, and has a problem that a new one has, too
	Problem  string `json:"problem,omitempty"`  // why its proxy doesn't serve the present routes, with the fix
	// Down says that it serves no visitor, by its answer or else by its last report.
	Down bool `json:"down,omitempty"`
	// Addresses are those for DNS records: public ones, where it has any.
	Addresses []netip.Addr `json:"addresses,omitempty"`
}

// Proxy is the answer of [LocalProxyCall].
type Proxy struct {
	Status *Status  `json:"status,omitempty"` // nil: no proxy answers
	Taken  []uint16 `json:"taken,omitempty"`  // the ports of the ingress that another program listens on
	Moving bool     `json:"moving,omitempty"` // it still has other ports than those in the call
}

// The calls that enable the ingress, and describe it.
var (
	// EnableCall replaces all settings.
	EnableCall = rpc.Call[Settings, State]{Method: "PUT", Path: "/ingress", Allow: api.ForAdmins, Audit: "ingress enabled",
		Summary: "Enable the ingress, or change its settings"}
	// DisableCall keeps the certificates, because authorities limit how often they are ordered.
	DisableCall = rpc.Call[api.None, api.None]{Method: "DELETE", Path: "/ingress", Allow: api.ForAdmins, Audit: "ingress disabled",
		Summary: "Disable the ingress"}
	// ShowCall asks the proxies only with probe=yes.
	ShowCall = rpc.Call[api.None, State]{Method: "GET", Path: "/ingress", Query: "probe", Allow: api.ForViewers,
		Summary: "The settings and the machines of the ingress"}
	LocalProxyCall = rpc.Call[api.None, Proxy]{Method: "GET", Path: "/local/ingress", Query: "ports",
		Allow: api.ForViewers | api.ForControl, Scope: api.EachMachine,
		Summary: "This machine's proxy, or what has its ports"}
)
