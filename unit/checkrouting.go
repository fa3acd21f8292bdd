package unit

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/unit/option/updateorder"
)

// CheckRouting returns what keeps Route=, Address=, HealthCheck= and UpdateOrder= from working with
// the rest of the file. f is the file as systemd gets it, and o are its options. [File.Check] includes this,
// without facts.
func (f *File) CheckRouting(n Name, o *Options, facts BackendFacts) []SyntaxError {
	if len(o.features) == 0 {
		return nil
	}
	c := routingChecker{file: f, name: n, options: o}
	c.routes(facts)
	c.addresses()
	c.provider()
	c.healthCheck()
	if order, _ := OptionValue(o, updateorder.Key()); order == updateorder.StartFirst {
		if why, fix := f.WhyNotTwice(n, o); why != "" {
			c.fail("UpdateOrder", "UpdateOrder=start-first runs two instances at once, but "+why, fix+"take UpdateOrder= out")
		}
	}
	return c.errs
}

type routingChecker struct {
	file    *File
	name    Name
	options *Options
	errs    []SyntaxError
}

func (c *routingChecker) fail(key, what, fix string) { c.failAt(optionLine(c.file, key), what, fix) }

func (c *routingChecker) failAt(line int, what, fix string) {
	c.errs = append(c.errs, SyntaxError{c.file.name, line, what, fix})
}

// mayUse refuses a key in a unit that has no program which keeps running.
func (c *routingChecker) mayUse(key string) bool {
	switch kind := kindWithoutProgram(c.file, c.name); {
	case kind != "":
		c.fail(key, key+"= is for services, containers and pods, and this is "+kind, "move it to the service")
	case c.file.IsJob():
		c.fail(key, key+"= is for a unit that keeps running, and Type=oneshot makes this one a job", "take it out, or add RemainAfterExit=yes")
	default:
		return true
	}
	return false
}

// kindWithoutProgram names the kind of a unit that is not a service, a container or a pod.
func kindWithoutProgram(f *File, n Name) string {
	if n.Type() != "service" {
		return "a ." + n.Type() + " unit"
	}
	for _, q := range Quadlets {
		if q.Section != "Container" && q.Section != "Pod" && slices.Contains(f.Sections(), "X-"+q.Section) {
			return "a " + q.Suffix() + " file"
		}
	}
	return ""
}

func (c *routingChecker) routes(facts BackendFacts) {
	if len(c.options.Routing().Routes) == 0 {
		for _, key := range []string{"RoutePort", "RouteCertificate"} {
			if optionLine(c.file, key) != 0 {
				c.fail(key, key+"= has no effect without Route=", "add a host name, as in Route=shop.example.org, or take it out")
			}
		}
		return
	}
	if !c.options.Routing().Serves() { // any unit can carry a redirect
		c.certificate()
		return
	}
	if !c.mayUse("Route") {
		return
	}
	c.certificate()
	c.keysOfSites()
	byInstance := func(v Value) bool { return c.name.IsTemplate() && variesByInstance(v.Text) }
	portByInstance := c.name.IsTemplate() && slices.ContainsFunc(slices.Collect(maps.Values(writtenRoutePorts(c.file))), variesByInstance)
	if portByInstance || slices.ContainsFunc(optionValues(c.file, "RoutePort"), byInstance) {
		return // each instance is checked
	}
	for _, port := range c.options.Routing().Ports() {
		_, err := c.file.BackendAt(c.name, c.options, port, facts)
		if refusal, refused := errors.AsType[*SyntaxError](err); refused {
			c.errs = append(c.errs, *refusal)
			return
		}
	}
}

// keysOfSites refuses the keys that only host names use, in a unit that has none.
func (c *routingChecker) keysOfSites() {
	if routing := c.options.Routing(); len(routing.TCPPorts()) < len(routing.Routes) {
		return
	}
	if optionLine(c.file, "RoutePort") != 0 {
		c.fail("RoutePort", "RoutePort= has no effect on TCP routes",
			"name the program's port in the route, as in Route=tcp://:2222 port=22")
	}
	if optionLine(c.file, "RouteCertificate") != 0 {
		c.fail("RouteCertificate", "RouteCertificate= has no effect on TCP routes, which pass TLS on unread",
			"take it out, and give the certificate to the program")
	}
}

func (c *routingChecker) certificate() {
	front := c.file.Frontend(c.name)
	if secret := front.Certificate; secret.Line != 0 && !IsSecretName(secret.Value) {
		c.failAt(secret.Line, "RouteCertificate="+excerpt(secret.Value)+" is not the name of a secret",
			"store the chain and the key with clusterctl secret set NAME, and write RouteCertificate=NAME")
	}
}

func (c *routingChecker) addresses() {
	if len(c.options.Addresses()) == 0 || !c.mayUse("Address") {
		return
	}
	if c.options.Global {
		c.fail("Address", fmt.Sprintf("Address= is on one machine at a time, but Global= in line %d runs the unit on all", optionLine(c.file, "Global")),
			"take one of them out, or give the address to a unit of its own")
		return
	}
	fixed := c.file.Frontend(c.name).Addresses
	for i, a := range fixed {
		other := slices.IndexFunc(fixed[:i], func(b AtLine[netip.Prefix]) bool { return b.Value.Addr() == a.Value.Addr() && b.Value != a.Value })
		switch {
		case c.name.IsTemplate():
			c.failAt(a.Line, fmt.Sprintf("Address=%s would be the same for all instances of the template", a.Value),
				"put the instance into it, as in Address=192.0.2.%i/24, or give the address to a unit that is not a template")
		case other >= 0:
			c.failAt(a.Line, fmt.Sprintf("Address=%s contradicts Address=%s in line %d", a.Value, fixed[other].Value, fixed[other].Line), "keep one of them")
		}
	}
}
