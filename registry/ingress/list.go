package ingress

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// List is the answer of [ListCall].
type List struct {
	Enabled bool          `json:"enabled"`
	Routes  []RouteState  `json:"routes"`          // by host, path and set
	Stale   time.Duration `json:"stale,omitempty"` // how old it is, if the registry doesn't answer
	// Warnings name the machines that don't follow the routes' options; a fix follows a semicolon.
	Warnings     []string `json:"warnings,omitempty"`
	WarningKinds []string `json:"-"` // one for each warning
}

// RouteState is a route as the units of one set name it.
type RouteState struct {
	Name      string          `json:"name"` // as in Route=
	Host      route.Host      `json:"host"`
	Set       string          `json:"set,omitempty"`
	Units     []unit.Name     `json:"units"`
	Ready     int             `json:"ready"` // instances that get new requests
	Total     int             `json:"total"` // the instances, and the launched units that are on no machine
	Instances []InstanceState `json:"instances"`
	Problem   string          `json:"problem,omitempty"` // why none is ready; a fix follows a semicolon
	// Unserved says that Problem is the route's own, and not a state of its units.
	Unserved    bool        `json:"unserved,omitempty"`
	Certificate Certificate `json:"certificate,omitzero"` // of its host; zero if it is Unserved without Guards
	// Stopped is one of its units, if none of them is launched or has a launched socket.
	Stopped unit.Name `json:"stopped,omitempty"`

	Ports    []uint16   `json:"ports,omitempty"` // on which its units serve it, as far as they are known
	HTTPS    bool       `json:"https,omitempty"` // backend=https
	Redirect route.Host `json:"redirect,omitempty"`
	Confirm  bool       `json:"confirm,omitempty"` // answers wait for the standbys
	Guards   string     `json:"guards,omitempty"`  // those in force, as in Route=; empty: it is public
	// Warnings say where the access rules in force are not those of its files, or lack their service; a fix follows a
	// semicolon.
	Warnings     []string `json:"warnings,omitempty"`
	WarningKinds []string `json:"-"` // one for each warning

	// These are the options in force, which may come from another route.
	ConfirmAlways bool `json:"confirmAlways,omitempty"`
	ConfirmGet    bool `json:"confirmGet,omitempty"`
	// Datasets are those that its answers wait for, as in [api.Replication]. A deployer gets none.
	Datasets []string `json:"datasets,omitempty"`
	// Pause says why confirm=always takes no writes now; a fix follows a semicolon.
	Pause string `json:"pause,omitempty"`
	// PauseLasts says that it won't end before a machine returns or a person acts.
	PauseLasts bool `json:"pauseLasts,omitempty"`
}

// Confirmation says in one word which answers wait, such as no, replicated or always+get.
func (r RouteState) Confirmation() string {
	if !r.Confirm {
		return "no"
	}
	word := "replicated"
	if r.ConfirmAlways {
		word = "always"
	}
	if r.ConfirmGet {
		word += "+get"
	}
	return word
}

// Destination says in one word where the requests go, such as 8080, https:8443 or redirect:example.org.
func (r RouteState) Destination() string {
	ports := strings.ReplaceAll(strings.Trim(fmt.Sprint(r.Ports), "[]"), " ", ",")
	switch {
	case r.Redirect != "":
		return "redirect:" + string(r.Redirect)
	case r.HTTPS:
		return "https:" + ports
	}
	return ports
}

// InstanceState is a copy of a routed unit, or a stand-in.
type InstanceState struct {
	Unit unit.Name `json:"unit"`
	api.MachineName
	Address netip.AddrPort `json:"address,omitzero"`
	Ready   bool           `json:"ready"`
	Why     string         `json:"why,omitempty"` // it isn't ready
	// Unusable says that it runs, but gets no requests until somebody acts; Why has the fix.
	Unusable bool `json:"unusable,omitempty"`
}

// Problem is something about a route, a routed unit or a certificate that needs attention.
type Problem struct {
	// Kind stays the same while the problem lasts, and differs from the others with the same About.
	Kind string `json:"kind"`

	Unit     unit.Name `json:"unit,omitempty"` // set if an instance of it runs, and gets no requests
	About    string    `json:"about"`
	Text     string    `json:"text"`
	Fix      string    `json:"fix,omitempty"`
	Unusable bool      `json:"unusable,omitempty"` // visitors are not served
}

// The words with which some kinds of a [Problem] begin.
const (
	ProblemCertificate = "certificate"
	ProblemIngress     = "ingress" // it is about the ingress as a whole, or one of its machines
)

// Warn adds a warning. kind is as in [Problem].
func (r *RouteState) Warn(kind, sentence string) {
	r.Warnings = append(r.Warnings, sentence)
	r.WarningKinds = append(r.WarningKinds, kind)
}

// Warn adds a warning. kind is as in [Problem].
func (l *List) Warn(kind, sentence string) {
	l.Warnings = append(l.Warnings, sentence)
	l.WarningKinds = append(l.WarningKinds, kind)
}

// Problems is the answer of [ProblemsCall].
type Problems struct {
	Problems []Problem `json:"problems"`
	Sites    []Site    `json:"sites,omitempty"`
	// Dead are the dead ingress machines to which DNS records may still lead visitors.
	Dead []Machine `json:"dead,omitempty"`
}

// The calls that describe routes.
var (
	ListCall = rpc.Call[api.None, List]{Method: "GET", Path: "/routes", Allow: api.ForViewers | api.ForDeployers,
		Summary: "The routes of the ingress, with their instances and certificates"}
	// ProblemsCall leaves out the problems that units have anyway, and has none while the ingress is disabled.
	ProblemsCall = rpc.Call[api.None, Problems]{Method: "GET", Path: "/routes/problems", Allow: api.ForViewers | api.ForDeployers,
		Summary: "What needs attention about routes and their certificates"}
)
