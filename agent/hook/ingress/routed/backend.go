package routed

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/composed"
	"github.com/clusterd/clusterd/unit/composed/terms"
)

// Container is a running container of nsrun's.
type Container struct {
	Name      string
	PID       int
	Overlays  []unit.Network
	Exposed   []uint16 // TCP ports
	Published []Published
	// HasImageData says that it has an implicit volume.
	HasImageData bool
}

// Published is a TCP port of a container that its machine has, too.
type Published struct {
	Inside  uint16
	Outside netip.AddrPort // the address may be unspecified
}

// file is the file of a unit with Route=.
type file struct {
	name      unit.Name
	hash      unit.Hash
	text      *unit.File
	options   *unit.Options
	socket    unit.Name // empty: it has none
	contained bool      // nsrun runs it, or holds its network
	hasData   bool      // it may migrate that before it listens

	machinePorts []uint16 // see declaredMachinePorts
}

// fileOf returns nil for a unit without Route=, or with only redirects.
func fileOf(u hook.Unit, isNsrun func(string) bool) *file {
	o, _ := u.File.Options(u.Name) // a file with a wrong option is never run
	if !o.Routing().Serves() {
		return nil
	}
	f := &file{name: u.Name, hash: unit.HashOf(u.Source), text: u.File, options: &o, contained: len(o.Networks) > 0}
	f.socket, _ = u.File.Socket(u.Name)
	f.hasData = u.MayHaveData()
	f.machinePorts = f.declaredMachinePorts()
	for _, command := range u.File.Values("Service", "ExecStart") {
		_, verb, _ := hook.NsrunVerb(command.Text, isNsrun)
		f.contained = f.contained || verb == "run"
	}
	return f
}

func socketPorts(u hook.Unit) (ports []uint16) {
	for _, p := range u.File.Ports(u.Name) {
		if p.Protocol == "tcp" {
			ports = append(ports, uint16(p.Number))
		}
	}
	return ports
}

// found is the result of one look at a run.
type found struct {
	backend    *registry.Backend
	container  string
	patience   time.Duration // from the start, for a problem that may end by itself
	onMachine  bool          // the program listens in the machine's own network, behind its firewall
	mayMigrate bool          // the program has data, lives, and does not listen yet
}

// problem is the result for a run that can't serve.
func (f *file) problem(in Container, patience time.Duration, format string, args ...any) found {
	text := fmt.Sprintf(format, args...)
	if composed.Read(f.name, f.text).Exists() {
		text = terms.Reword(text)
	}
	return found{backend: &registry.Backend{Problem: text}, container: in.Name, patience: patience}
}

// notListening is the problem of a living program, which may only be slow. Some listen at loopback
// alone while they prepare their data.
func (f *file) notListening(in Container, patience time.Duration, format string, args ...any) found {
	hasData := f.hasData || in.HasImageData
	if hasData {
		patience = hook.MigrationMax
	}
	setting := "a health check with a longer HealthStartPeriod= (start_period in a compose file)"
	if composed.Read(f.name, f.text).Exists() {
		setting = "a healthcheck with a longer start_period"
	}
	result := f.problem(in, patience, format, args...)
	result.backend.Problem += fmt.Sprintf("; if it needs more than %.0f s to start, give it %s", patience.Seconds(), setting)
	result.mayMigrate = hasData
	return result
}

// find works out where a unit serves. It has no port until all listen, so that an update with one
// wrong port fails. ports are those of its socket unit.
func (c Config) find(f *file, ports []uint16) found {
	var in Container
	if f.contained {
		var runs bool
		if in, runs = c.Container(f.name); !runs {
			return f.problem(in, ListenMax, "its container doesn't run")
		}
	}
	b := &registry.Backend{File: string(f.hash), Ports: map[uint32]uint32{}}
	onMachine := false
	for _, option := range f.options.Routing().Ports() { // the default port is the first
		one := c.findPort(f, in, option, ports)
		if one.backend.Port == 0 {
			return one
		}
		b.Port, b.Network, onMachine = cmp.Or(b.Port, one.backend.Port), one.backend.Network, one.onMachine
		if option != 0 {
			b.Ports[uint32(option)] = one.backend.Port
		}
	}
	if b.Network == "" && c.ListensOnMachine != nil {
		c.ListensOnMachine()
	}
	return found{backend: b, container: in.Name, onMachine: onMachine}
}

// findPort is find for the routes with one port=; zero stands for those without.
func (c Config) findPort(f *file, in Container, option uint16, ports []uint16) found {
	b, err := f.text.BackendAt(f.name, f.options, option, unit.BackendFacts{
		IsOverlay: func(n unit.Network) bool { return slices.Contains(in.Overlays, n) },
		Ports:     func() []uint16 { return slices.Concat(in.Exposed, ports) },
	})
	if wrong, ok := errors.AsType[*unit.SyntaxError](err); ok { // its line is one of the rendered file
		return f.problem(in, 0, "%s; %s", wrong.What, wrong.Fix)
	}
	// A program in a network of its own may listen at any address there but loopback.
	port, inside, reaches := b.Port, b.Port, func(a netip.Addr) bool { return !a.IsLoopback() }
	published := slices.IndexFunc(in.Published, func(p Published) bool { return p.Inside == b.Port && c.covers(p.Outside.Addr()) })
	switch {
	case b.Network != "":
	case published >= 0:
		port = in.Published[published].Outside.Port()
	case c.BehindNAT && len(in.Published) > 0:
		return f.problem(in, 0, "the container's port %d is not published at all addresses, as it must be behind NAT; add PublishPort=8080:%[1]d, or put the container on an overlay network", b.Port)
	case b.MachinePort == 0 || len(in.Published) > 0:
		return f.problem(in, 0, "the container's port %d is not published at the machine's address %s; add PublishPort=8080:%[1]d, or put the container on an overlay network", b.Port, c.Address)
	default:
		port, inside, reaches = b.MachinePort, b.MachinePort, c.covers
	}
	switch at := c.Listeners(in.PID, inside); {
	case len(at) == 0 && option != 0:
		return f.notListening(in, ListenMax, "nothing listens on port %d; give its route a port on which the program serves", inside)
	case len(at) == 0:
		return f.notListening(in, ListenMax, "nothing listens on port %d; set RoutePort= to the port on which the program serves HTTP", inside)
	case !slices.ContainsFunc(at, reaches):
		return f.notListening(in, loopbackMax, "the program listens on port %d only at %s, which the ingress can't reach; make it listen on all addresses", inside, at[0])
	}
	onMachine := b.Network == "" && published < 0
	return found{backend: &registry.Backend{Port: uint32(port), Network: string(b.Network)}, container: in.Name, onMachine: onMachine}
}

// covers says whether a socket at an address of the machine takes the calls of other machines.
func (c Config) covers(a netip.Addr) bool { return a.IsUnspecified() || a == c.Address && !c.BehindNAT }
