package unit

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/app/composed/terms"
	"github.com/clusterd/clusterd/unit/publish"
	docker "github.com/clusterd/clusterd/unit/run"
)

// Backend is where the ingress calls a unit with Route=.
type Backend struct {
	// Port is the one on which the program listens. It is zero if it depends on ports that are
	// not known yet: see [BackendFacts].
	Port uint16
	// Network is the overlay network on which the unit has Port. If it is empty, the unit is
	// called through its machine's receiver.
	Network Network
	// MachinePort is the port at the machine's address that leads to Port. It is zero if there is none,
	// or if the runtime or a variable chooses it when the container starts.
	MachinePort uint16
}

// BackendFacts are what a backend depends on besides the unit's file. What is not known is
// assumed to work, so the zero value refuses only what can work nowhere.
type BackendFacts struct {
	// IsOverlay says whether a .network file has Driver=overlay; nil: not known.
	IsOverlay func(Network) bool
	// Ports returns the TCP ports that the container's image exposes, or on which the service's
	// [File.Socket] listens; nil: not known. It is called only if the unit's file names no port.
	Ports func() []uint16
}

// Backend decides how the ingress reaches a unit, and on which port. It prefers the unit's first
// overlay network to a published port. f is the file as systemd gets it, and o are its options.
// The error is a *SyntaxError.
func (f *File) Backend(n Name, o *Options, facts BackendFacts) (Backend, error) {
	return f.BackendAt(n, o, 0, facts)
}

// BackendAt is [File.Backend] for the routes with this port=; zero stands for those without one.
func (f *File) BackendAt(n Name, o *Options, option uint16, facts BackendFacts) (Backend, error) {
	l := listenerOf(f, n, o)
	refuse := func(key, what, fix string) (Backend, error) {
		if composeValue(f, "Service") != "" {
			what, fix = terms.Reword(what), terms.Reword(fix)
		}
		return Backend{}, &SyntaxError{f.name, cmp.Or(optionLine(f, key), optionLine(f, "Route")), what, fix}
	}
	if what, fix := l.foreignNetwork(); what != "" {
		return refuse("Route", what, fix)
	}
	overlay := slices.IndexFunc(l.networks, func(network Network) bool { return facts.IsOverlay == nil || facts.IsOverlay(network) })
	if !l.onMachine && o.Routing().IsOnLoopback(option) {
		return refuse("Route", "port= names the machine's loopback, but the unit has a network of its own", "write only the port")
	}
	port := cmp.Or(option, o.Routing().Port)
	if port == 0 {
		var what, fix string
		if port, what, fix = l.onlyPort(facts.Ports); what != "" {
			return refuse("Route", what, fix)
		}
	}
	switch {
	case overlay >= 0:
		return Backend{Port: port, Network: l.networks[overlay]}, nil
	case l.onMachine:
		return Backend{Port: port, MachinePort: port}, nil
	}
	key, setting := "RoutePort", "RoutePort="
	if option != 0 {
		key, setting = "Route", "port="
	}
	outside, what, fix := l.machinePort(port, setting)
	if what != "" {
		return refuse(key, what, fix)
	}
	return Backend{Port: port, MachinePort: outside}, nil
}

// Listening is what a service's file says of the ways to its TCP ports.
type Listening struct {
	DefaultPort  uint16 // of the routes without port=; zero: the file doesn't decide it
	OnMachine    bool   // the program is on the machine's own network
	Borrowed     bool   // it is in the network of a pod, or of another container
	Networks     []Network
	Published    []publish.Port
	PublishesAll bool // the ports that it or its image exposes, each at a free port
	// PublishesMore says that Published may be incomplete, by PublishesAll or by a variable.
	PublishesMore bool
}

// Listening describes a service. f is the file as systemd gets it, and o are its options.
func (f *File) Listening(n Name, o *Options) Listening {
	l := listenerOf(f, n, o)
	only, _, _ := l.onlyPort(nil) // zero if there is none
	return Listening{
		DefaultPort: cmp.Or(o.Routing().Port, only), OnMachine: l.onMachine, Networks: l.networks,
		Published: l.published, PublishesAll: l.publishesAll, PublishesMore: l.publishesMore,
		Borrowed: l.pod != "" || sharesNetwork(l.shares),
	}
}

// Socket is the first socket unit that a service names in Sockets=, Requires=, BindsTo= or Wants=.
func (f *File) Socket(n Name) (Name, bool) {
	for _, v := range f.Values("Service", "Sockets") {
		text, _ := n.Expand(v.Text) // what only the machine can expand is no name
		if words := strings.Fields(text); len(words) > 0 {
			return Name(words[0]), true
		}
	}
	for _, d := range f.Dependencies(n) {
		if d.Unit.Type() == "socket" && slices.Contains([]string{"Requires", "BindsTo", "Wants"}, d.Kind) {
			return d.Unit, true
		}
	}
	return "", false
}

// listener is what a service's file says of its network and its TCP ports.
type listener struct {
	container bool
	name      string // of the container
	infra     bool   // it is a pod, which has no image
	pod       string // that the container is in
	shares    string // none, container:NAME or ns:PATH, from --network
	onMachine bool   // it is on the machine's own network
	socket    bool   // it is a plain service with a socket unit
	networks  []Network

	published     []publish.Port
	publishesMore bool // by --publish-all, or with a value that only the machine or an instance knows
	publishesAll  bool // by --publish-all
	variablePort  bool // such a value may name a port of the machine
	exposed       []publish.Port
	defaultPort   string // see composeValue
}

func listenerOf(f *File, n Name, o *Options) listener {
	for _, v := range f.Values("Service", "ExecStart") {
		if program, args := startsContainer(v.Text); program != "" {
			l := listener{container: true, defaultPort: composeValue(f, "DefaultPort")}
			rest := flagsOf(args, func(flag *docker.Flag, g docker.Given) {
				if flag != nil {
					l.addFlag(n, flag.Name, g.Value)
				}
			})
			if len(rest) > 0 && strings.HasPrefix(rest[0], "$") { // a variable may hold further flags
				l.publishesMore = true
				l.variablePort = l.variablePort || len(l.networks)+len(l.published) == 0
			}
			return l
		}
	}
	_, socket := f.Socket(n)
	return listener{onMachine: len(o.Networks) == 0, socket: socket, networks: o.Networks}
}

func (l *listener) addFlag(n Name, flag, written string) {
	value, err := n.Expand(written)
	open := err != nil || strings.Contains(value, "$") || n.IsTemplate() && variesByInstance(written)
	switch flag {
	case "name":
		l.name = value
	case "infra":
		l.infra = true
	case "pod":
		l.pod = written
	case "publish-all":
		on, _ := docker.ParseBool(cmp.Or(value, "true"))
		l.publishesMore, l.publishesAll = l.publishesMore || on, on
	case "publish":
		if p, err := publish.Parse(value); err != nil || open {
			l.publishesMore, l.variablePort = true, true
		} else if p.Protocol == "tcp" {
			l.published = append(l.published, p)
		}
	case "expose":
		if p, err := publish.ParseExpose(value); err == nil && p.Protocol == "tcp" {
			l.exposed = append(l.exposed, p)
		}
	case "network":
		if value == "host" {
			l.onMachine = true
		} else if value == "none" || sharesNetwork(value) {
			l.shares = value
		}
		list, _, _ := strings.Cut(strings.TrimPrefix(value, "name="), ":")
		for name := range strings.SplitSeq(list, ",") {
			if Network(name).Service() != "" {
				l.networks = append(l.networks, Network(name))
			}
		}
	}
}

// foreignNetwork refuses a container that has no network of its own, and is not on the machine's.
func (l *listener) foreignNetwork() (what, fix string) {
	switch {
	case l.pod != "":
		return "Route= is not for a container in a pod, because the network belongs to the pod", "move Route= and RoutePort= to [X-Cluster] of " + excerpt(l.pod)
	case l.shares == "none":
		return "the ingress can't reach a container with Network=none", reachableFix
	case strings.HasPrefix(l.shares, "container:"):
		return "Route= is not for a container that shares the network of another", "move Route= and RoutePort= to " + excerpt(strings.TrimPrefix(l.shares, "container:"))
	case l.shares != "":
		return "the ingress can't reach a container with Network=" + excerpt(l.shares), reachableFix
	}
	return "", ""
}

const reachableFix = "take that line out"

// onlyPort is the default of RoutePort=. It is zero if others is nil, and the port depends on it.
func (l *listener) onlyPort(others func() []uint16) (port uint16, what, fix string) {
	var ports []uint16
	for _, p := range slices.Concat(l.published, l.exposed) {
		ports = append(ports, p.Inside, p.InsideLast)
	}
	source := "the unit"
	if len(ports) == 0 && (l.container && !l.infra || l.socket) {
		if others == nil {
			return 0, "", ""
		}
		if ports, source = slices.Clone(others()), "its image"; l.socket {
			source = "its socket"
		}
	}
	slices.Sort(ports)
	switch ports = slices.Compact(ports); {
	case len(ports) != 1 && l.defaultPort == "http":
		return 80, "", ""
	case len(ports) == 0:
		return 0, "Route= needs a port, and " + source + " names none", "add the one on which the program serves HTTP, as in RoutePort=8080"
	case len(ports) == 1, l.defaultPort == "lowest":
		return ports[0], "", ""
	}
	second := ports[1]
	example := "PORT"
	if likely, ok := likelyHTTP(ports); ok {
		second = max(second, likely)
		example = strconv.Itoa(int(likely))
	}
	return 0, fmt.Sprintf("Route= needs one port, and %s names several, such as %d and %d", source, ports[0], second),
		"add the one on which the program serves HTTP, as in RoutePort=" + example
}

// likelyHTTP returns the port that most often serves plain HTTP; false: none is known for that. Users
// copy an example, so a message must not offer the port of ssh or of a database.
func likelyHTTP(ports []uint16) (uint16, bool) {
	for _, port := range []uint16{80, 8080, 8000, 3000, 5000, 15672, 8222, 8025, 8123, 8096, 8384, 9090, 9200, 8081} {
		if slices.Contains(ports, port) {
			return port, true
		}
	}
	return 0, false
}

// machinePort finds where a port of the container is published for other hosts. setting has named the port.
func (l *listener) machinePort(port uint16, setting string) (outside uint16, what, fix string) {
	isOnLoopback := false
	for _, p := range l.published {
		address, _ := netip.ParseAddr(p.Address) // none is all of the machine's
		switch inside := p.Inside <= port && port <= p.InsideLast; {
		case !inside && p.First <= port && port <= p.Last:
			what = fmt.Sprintf("%s%d is a port of the machine, and not the container's", setting, port)
			fix = "write " + setting + strconv.Itoa(int(min(p.Inside+(port-p.First), p.InsideLast)))
		case !inside:
		case address.Unmap().IsLoopback():
			isOnLoopback = true
		case p.Fixed():
			return p.First + (port - p.Inside), "", ""
		default:
			return 0, "", ""
		}
	}
	if l.publishesMore || isOnLoopback || port == 0 {
		return 0, "", ""
	}
	return 0, what, fix
}
