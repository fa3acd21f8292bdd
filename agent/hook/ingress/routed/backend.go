package routed

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/service/backends"
	"github.com/clusterd/clusterd/agent/service/closed"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
	"github.com/clusterd/clusterd/unit/app/composed/terms"
)

// Container is a running container of nsrun's.
type Container struct {
	Name         string
	PID          int
	ID           string // set if it is on a bridge
	SharesBridge bool   // it is on the machine's own one
	Overlays     []unit.Network
	Exposed      []uint16 // TCP ports
	Published    []Published
	// HasImageData says that it has an implicit volume.
	HasImageData bool
}

// Published is a TCP port of a container that its machine has, too.
type Published struct {
	Inside      uint16
	Outside     netip.AddrPort // the address may be unspecified
	Unaddressed bool           // the unit has named no address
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

	listensItself bool // it is on the machine's own network
	hasSidecar    bool // it starts another container first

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
	f.listensItself = u.File.Listening(u.Name, &o).OnMachine
	f.machinePorts = f.declaredMachinePorts()
	runsContainer := func(command unit.Value) bool {
		_, verb, _ := hook.NsrunVerb(command.Text, isNsrun)
		return verb == "run"
	}
	f.contained = f.contained || slices.ContainsFunc(u.File.Values("Service", "ExecStart"), runsContainer)
	f.hasSidecar = slices.ContainsFunc(u.File.Values("Service", "ExecStartPre"), runsContainer)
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
	backend     *registry.Backend
	container   string
	gracePeriod time.Duration // from the start, for a problem that may end by itself
	onMachine   bool          // the program listens in the machine's own network, behind its firewall
	mayMigrate  bool          // the program has data, lives, and does not listen yet

	ways map[uint16]way // by port=; zero stands for the routes without one
}

// way is how the ingress reaches one port of a program outside of overlay networks.
type way struct {
	inside  uint16
	outside uint16 // of the machine's address; zero: only the receiver reaches the port
	target  backends.Target
	direct  closed.Ports // at which others would reach it without the ingress
}

// problem is the result for a run that can't serve.
func (f *file) problem(in Container, gracePeriod time.Duration, format string, args ...any) found {
	text := fmt.Sprintf(format, args...)
	if composed.Read(f.name, f.text).Exists() {
		text = terms.Reword(text)
	}
	return found{backend: &registry.Backend{Problem: text}, container: in.Name, gracePeriod: gracePeriod}
}

// notListening is the problem of a living program, which may only be slow. Some listen at loopback
// alone while they prepare their data.
func (f *file) notListening(in Container, gracePeriod time.Duration, format string, args ...any) found {
	hasData := f.hasData || in.HasImageData
	if hasData {
		gracePeriod = hook.MigrationMax
	}
	setting := "a HealthCheck= with a longer start-period="
	if composed.Read(f.name, f.text).Exists() {
		setting = "a healthcheck with a longer start_period"
	}
	result := f.problem(in, gracePeriod, format, args...)
	result.backend.Problem += fmt.Sprintf("; if it needs more than %.0f s to start, give it %s", gracePeriod.Seconds(), setting)
	result.mayMigrate = hasData
	return result
}

// find works out where a unit serves. It has no port until all listen, so that an update with one
// wrong port fails. ports are those of its socket unit. isClosed is as [hook.Unit.ClosesPorts].
func (c Config) find(f *file, ports []uint16, isClosed bool) found {
	var in Container
	if f.contained {
		var runs bool
		if in, runs = c.Container(f.name); !runs {
			return f.problem(in, ListenMax, "its container doesn't run")
		}
	}
	all := found{container: in.Name, ways: map[uint16]way{}}
	b := &registry.Backend{File: string(f.hash), Ports: map[uint32]uint32{}}
	options := f.options.Routing().Ports()
	for _, option := range options {
		one := c.findPort(f, in, option, ports, isClosed)
		if one.backend.Port == 0 {
			return one
		}
		all.onMachine = one.onMachine
		all.ways[option] = one.ways[option]
		b.Network = one.backend.Network
		b.ByUnit = b.ByUnit || one.ways[option].outside == 0
	}
	b.ByUnit = b.ByUnit && b.Network == ""
	for _, option := range options { // the default port is the first
		port := all.ways[option].outside
		if b.ByUnit || b.Network != "" {
			port = all.ways[option].inside
		}
		b.Port = cmp.Or(b.Port, uint32(port))
		if option != 0 {
			b.Ports[uint32(option)] = uint32(port)
		}
	}
	all.backend = b
	return all
}

// findPort is find for the routes with one port=; zero stands for those without.
func (c Config) findPort(f *file, in Container, option uint16, ports []uint16, isClosed bool) found {
	b, err := f.text.BackendAt(f.name, f.options, option, unit.BackendFacts{
		IsOverlay: func(n unit.Network) bool { return slices.Contains(in.Overlays, n) },
		Ports:     func() []uint16 { return slices.Concat(in.Exposed, ports) },
	})
	if wrong, ok := errors.AsType[*unit.SyntaxError](err); ok { // its line is one of the rendered file
		return f.problem(in, 0, "%s; %s", wrong.What, wrong.Fix)
	}
	// A program in a network of its own may listen at any address there but loopback.
	reaches := func(a netip.Addr) bool { return !a.IsLoopback() }
	w := way{inside: b.Port, target: backends.Target{Container: in.Name, ID: in.ID}, direct: in.waysTo(b.Port)}
	published := slices.IndexFunc(in.Published, func(p Published) bool { return p.Inside == b.Port && c.covers(p.Outside.Addr()) })
	isOnLoopback := f.options.Routing().IsOnLoopback(option)
	onMachine := false
	switch {
	case b.Network != "":
	case published >= 0:
		w.outside = in.Published[published].Outside.Port()
	case in.ID != "":
	case b.MachinePort == 0:
		return f.problem(in, 0, "the container is on no bridge of nsrun's, and does not publish its port %d at the machine's address; add PublishPort=8080:%[1]d", b.Port)
	case isOnLoopback:
		onMachine = true
		w = way{inside: b.Port}
		reaches = func(a netip.Addr) bool { return a.IsLoopback() || a.IsUnspecified() }
	default:
		onMachine = true
		w = way{inside: b.MachinePort, outside: b.MachinePort}
		reaches = c.covers
	}
	inside := w.inside
	at := c.Listeners(in.PID, inside)
	bindsItself := f.listensItself && !slices.Contains(ports, inside)
	switch {
	case len(at) == 0 && option != 0:
		return f.notListening(in, ListenMax, "nothing listens on port %d; give its route a port on which the program serves", inside)
	case len(at) == 0:
		return f.notListening(in, ListenMax, "nothing listens on port %d; set RoutePort= to the port on which the program serves HTTP", inside)
	case !slices.ContainsFunc(at, reaches) && onMachine && at[0].IsLoopback():
		return f.notListening(in, loopbackMax, "the program listens on port %d only at %s, and may trust its callers there; make it listen on all addresses, or give each of its routes port=127.0.0.1:%[1]d", inside, at[0])
	case !slices.ContainsFunc(at, reaches):
		return f.notListening(in, loopbackMax, "the program listens on port %d only at %s, which the ingress can't reach; make it listen on all addresses", inside, at[0])
	case isClosed && bindsItself && c.IsOfOthers(inside, f.name):
		return f.problem(in, bindMax, "another program of the machine listens on port %d; give the unit a port of its own, or put the route into that program's unit", inside)
	}
	if onMachine {
		w.direct.OfMachine = f.unaddressed(b.Port)
	}
	if isOnLoopback {
		w.target.Loopback = loopbackOf(at)
	}
	backend := &registry.Backend{Port: uint32(inside), Network: string(b.Network)}
	return found{backend: backend, onMachine: onMachine, ways: map[uint16]way{option: w}}
}

// loopbackOf returns the address of the loopback at which some listeners are called.
func loopbackOf(listeners []netip.Addr) netip.Addr {
	if i := slices.IndexFunc(listeners, netip.Addr.IsLoopback); i >= 0 {
		return listeners[i]
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// waysTo returns where a port of the container is open although nobody has asked for that.
func (in Container) waysTo(port uint16) (direct closed.Ports) {
	for _, p := range in.Published {
		if p.Inside == port && p.Unaddressed {
			direct.OfMachine = append(direct.OfMachine, p.Outside.Port())
		}
	}
	if in.SharesBridge {
		direct.Inside = []uint16{port}
		direct.Container = in.Name
	}
	return direct
}

// covers says whether a socket at an address of the machine takes the calls of other machines.
func (c Config) covers(a netip.Addr) bool { return a.IsUnspecified() || a == c.Address && !c.BehindNAT }
