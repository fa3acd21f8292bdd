package ingress

import (
	"net/netip"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// The ports of an ingress machine.
const (
	HTTPPort  = 80
	HTTPSPort = 443
)

// BackendsPort is the TCP port at which a machine takes encrypted calls for its routed units.
const BackendsPort = 7428

// DivertedPort is where the proxy gets the connections that come to a login port of a floating address.
const DivertedPort = 7429

// TableFile has the last table, in the state directory of a proxy.
const TableFile = "table.json"

// Table has all routes at one moment. It is the same for all ingress machines, and is never
// changed once it is made. Its lists are sorted.
type Table struct {
	Epoch          uint64         `json:"epoch"`
	Revision       int64          `json:"revision"`      // of the registry when the table was made
	ACME           ACME           `json:"acme,omitzero"` // zero: the cluster's own authority signs
	TrustedProxies []netip.Prefix `json:"trustedProxies,omitempty"`
	GuardEpoch     uint64         `json:"guardEpoch,omitempty"` // that its access rules are from
	Hosts          []Host         `json:"hosts"`

	// TCP are the ports of TCP routes, each with one route. They need no certificate.
	TCP []Host `json:"tcp,omitempty"`

	// Machines are the addresses of all machines, for Route.NamedOnly.
	Machines []netip.Addr `json:"machines,omitempty"`

	DNS01         *DNS01 `json:"dns01,omitempty"`         // nil: that challenge is not used
	DNS01Revision uint64 `json:"dns01Revision,omitempty"` // of its secret; zero: there is no such secret
}

// AllHosts yields the host names, and then the ports of TCP routes.
func (t *Table) AllHosts(yield func(Host) bool) {
	for _, list := range [...][]Host{t.Hosts, t.TCP} {
		for _, h := range list {
			if !yield(h) {
				return
			}
		}
	}
}

// OlderThan reports whether t is to be skipped by a machine that has held. Tables of the same
// revision differ in what gossip and time have changed, so the one that came last counts.
func (t *Table) OlderThan(held *Table) bool {
	return t.Epoch < held.Epoch || t.Epoch == held.Epoch && t.Revision < held.Revision
}

// ACME is an outside certificate authority.
type ACME struct {
	Directory string `json:"directory"`
	Email     string `json:"email,omitempty"`
	Roots     string `json:"roots,omitempty"` // in PEM, for its server's certificate; empty: the system's
}

// Host is a host name or a wildcard, with its routes.
type Host struct {
	Name               route.Host `json:"name"`
	Certificate        Secret     `json:"certificate,omitzero"`         // from RouteCertificate=; zero: the ingress gets one
	ClusterCertificate bool       `json:"clusterCertificate,omitempty"` // a route has certificate=cluster
	Routes             []Route    `json:"routes"`
}

// Secret is the current revision of a secret.
type Secret struct {
	Name     string `json:"name"`
	Revision uint64 `json:"revision"` // zero: there is no such secret
}

// Route is a path of a host, and the instances that serve it.
type Route struct {
	Path      string     `json:"path"`
	Stopped   bool       `json:"stopped,omitempty"` // none of its units is launched, so requests don't wait
	Instances []Instance `json:"instances"`
	Redirect  route.Host `json:"redirect,omitempty"`

	// Service is set while visitors keep to a version or, with Sticky, to an instance. It names their
	// cookie, and is the same for all routes of a unit.
	Service string `json:"service,omitempty"`
	Sticky  bool   `json:"sticky,omitempty"`

	Change Change `json:"change,omitzero"`

	// Confirm says that answers wait until Datasets are replicated. While it has none, or one that is
	// not ready, requests that may change something are not forwarded.
	Confirm  bool      `json:"confirm,omitempty"`
	Datasets []Dataset `json:"datasets,omitempty"`
	// These refine Confirm.
	ConfirmAlways bool `json:"confirmAlways,omitempty"` // only a confirmation that includes a standby counts
	ConfirmGet    bool `json:"confirmGet,omitempty"`    // the answers to all methods wait
	Uniting       bool `json:"uniting,omitempty"`       // writes wait until its application has one dataset
	GoesAlone     bool `json:"goesAlone,omitempty"`     // a dataset's last standby is confirmed dead

	// A caller must pass each access rule that is set.
	Allow     []netip.Prefix `json:"allow,omitempty"`     // see [route.Guards]
	Passwords string         `json:"passwords,omitempty"` // in htpasswd format
	Auth      route.Auth     `json:"auth,omitzero"`
	// Preflight are the origins whose CORS preflights the proxy answers, without Passwords and Auth.
	Preflight route.Origins `json:"preflight,omitempty"`
	// NamedOnly says that Allow admits the cluster's containers and machines only if it names them; see package inside.
	NamedOnly bool `json:"namedOnly,omitempty"`
	// Refused says why nobody is served. It is for operators, not for callers.
	Refused string `json:"refused,omitempty"`

	// These describe the access rules, so that their loss in a restore is noticed.
	Guards          string `json:"guards,omitempty"`          // as in Route=
	PasswordsUnixMs int64  `json:"passwordsUnixMs,omitempty"` // when their secret was set
}

// Change is a release or an update that may affect a route; zero: there is none. When it begins, each proxy
// probes the route's instances, so that their successors can be compared with them.
type Change struct {
	ID     string `json:"id"`
	Probes int    `json:"probes,omitempty"` // from each proxy
}

// IsGuarded reports whether some callers are kept out.
func (r Route) IsGuarded() bool {
	return len(r.Allow) > 0 || r.Guards+r.Passwords+r.Auth.URL+r.Refused != ""
}

// Dataset is replicated volumes of a route's application.
type Dataset struct {
	Name     string             `json:"name"`
	Primary  registry.MachineID `json:"holder"`
	Address  string             `json:"address,omitempty"` // of the primary, without a port
	Stretch  uint64             `json:"stretch,omitempty"` // see [registry.Dataset]
	Electing bool               `json:"electing,omitempty"`
}

// IsReady reports whether the primary can be asked to confirm writes.
func (d Dataset) IsReady() bool { return d.Stretch != 0 && d.Address != "" && !d.Electing }

// Instance is a copy of a unit that may answer on a connection. One that leaves the table has
// stopped, or its machine is dead.
type Instance struct {
	InstanceID
	Address netip.AddrPort `json:"address"`
	Ready   bool           `json:"ready,omitempty"` // it gets new requests
	HTTPS   bool           `json:"https,omitempty"` // backend=https
	// ProxyProtocol is the header that it expects on the connections of a TCP route.
	ProxyProtocol route.ProxyProtocol `json:"proxyProtocol,omitempty"`
	// Relayed says that its machine takes encrypted calls for it.
	Relayed bool `json:"relayed,omitempty"`
	// ByUnit says that only its machine's receiver knows where the port of Address is.
	ByUnit bool `json:"byUnit,omitempty"`

	// Trial is when its run began, in Unix microseconds, while that run is watched; otherwise zero.
	// IsUnproven says that the run has not passed its watch, and that its version has never settled.
	Trial      int64 `json:"trial,omitempty"`
	IsUnproven bool  `json:"isUnproven,omitempty"`

	// These are set only while two versions serve the route.
	Version  string `json:"version,omitempty"`
	Outgoing bool   `json:"outgoing,omitempty"` // its version is being replaced
}

// InstanceID is a unit, or a stand-in, on a machine.
type InstanceID struct {
	Unit    unit.Name          `json:"unit"`
	Machine registry.MachineID `json:"machine"`
}

// ProxyPrefix begins the paths of the calls that only ingress machines may make. clusterd makes
// them for its machine's proxy, which has no credentials.
const ProxyPrefix = "/ingress/proxy/"

// FollowCall sends the table, and sends it again after each change. An empty line is sent at each
// [api.WatchBeat] without news.
var FollowCall = rpc.Call[api.None, Table]{Method: "GET", Path: ProxyPrefix + "table", Allow: api.ForMachines, Media: api.MediaLines, Scope: api.ControlOnly,
	Summary: "All routes with their instances, and their changes; for ingress machines"}
