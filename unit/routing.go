package unit

import (
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/network/floating"
	"github.com/clusterd/clusterd/unit/option/updateorder"
)

// Routing is what a unit asks of the ingress.
type Routing struct {
	Routes      []route.Route // none: the unit is not behind the ingress
	Port        uint16        // inside the container, if there is one; zero: RoutePort= is not set
	Certificate string        // the name of a secret; empty: the ingress gets the certificates
	Rules       []route.Rule  // Routes, each with its options
	hasOptions  bool
}

// Serves reports whether the unit itself gets requests, which it doesn't for a redirect.
func (r Routing) Serves() bool { return slices.ContainsFunc(r.Rules, route.Rule.Forwards) }

// TCPPort returns one port of all addresses.
func TCPPort(number uint16) Port { return Port{Protocol: "tcp", Number: number, Last: number} }

// TCPPorts are the ports that the unit's TCP routes take on the ingress machines.
func (r Routing) TCPPorts() (ports []uint16) {
	for _, rule := range r.Rules {
		if rule.Host.IsTCP() {
			ports = append(ports, rule.Host.TCPPort())
		}
	}
	return ports
}

// Ports are the distinct values of port= of the routes that lead to the unit, sorted. Zero stands
// for routes without the option.
func (r Routing) Ports() (ports []uint16) {
	for _, rule := range r.Rules {
		if rule.Forwards() {
			ports = append(ports, rule.Port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// GuardedPorts are those of [Routing.Ports] to which a route with a guard leads.
func (r Routing) GuardedPorts() (ports []uint32) {
	for _, rule := range r.Rules {
		if rule.Forwards() && !rule.Guards.IsZero() {
			ports = append(ports, uint32(rule.Port))
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// IsOnLoopback reports whether all routes with a port= lead to the machine's loopback. A program
// trusts the callers there, so one route can't decide that for another.
func (r Routing) IsOnLoopback(port uint16) bool {
	isOther := func(rule route.Rule) bool { return rule.Forwards() && rule.Port == port && !rule.Loopback }
	return port != 0 && !slices.ContainsFunc(r.Rules, isOther)
}

// Routing returns Route=, RoutePort= and RouteCertificate=.
func (o *Options) Routing() (r Routing) {
	if len(o.features) > 0 {
		all := o.routeLines()
		r.Routes, r.Rules, r.hasOptions = all.routes, all.rules, all.optionsLine != 0
		r.Port, _ = OptionValue(o, route.PortKey())
		r.Certificate, _ = OptionValue(o, route.CertificateKey())
	}
	return r
}

// Addresses returns Address=.
func (o *Options) Addresses() (all []netip.Prefix) {
	if len(o.features) > 0 {
		all, _ = OptionValue(o, floating.Key())
	}
	return all
}

// NeedsIngress says whether the unit has a key that only a clusterd with the ingress acts on.
func (o *Options) NeedsIngress() bool {
	_, ordered := OptionValue(o, updateorder.Key())
	return ordered || len(o.Routing().Routes) > 0 || len(o.Addresses()) > 0
}

// optionValues are the assignments in force of a key of [X-Cluster] or [X-Fleet].
func optionValues(f *File, key string) (values []Value) {
	for _, a := range f.assignments {
		switch {
		case a.key != key || !isClusterSection(a.section):
		case a.Text == "":
			values = nil
		default:
			values = append(values, a.Value)
		}
	}
	return values
}

// optionLine is the first line of optionValues; 0 if the key is not in force.
func optionLine(f *File, key string) int {
	if values := optionValues(f, key); len(values) > 0 {
		return values[0].Line
	}
	return 0
}
