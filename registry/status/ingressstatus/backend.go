package ingressstatus

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/reach"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/publish"
)

// Backends says where the ingress can send the requests for a unit.
type Backends struct{ *status.Snapshot }

// BackendsOf returns the [Backends] of a snapshot.
func BackendsOf(p *status.Snapshot) Backends { return Backends{p} }

// Backend is a copy of a unit with Route=, or a stand-in, on one machine.
type Backend struct {
	Address netip.AddrPort // where it may answer on a connection; zero: nowhere. See [Backend.For] for the port
	HTTPS   bool           // set by [Backend.For]
	Rank    netstatus.Rank
	Why     string // it isn't Preferred
	// Unusable says that it runs, but can't get requests until somebody acts; Why has the fix.
	Unusable bool
	Wanted   bool // its assignment says that it is to run
	Version  RunningVersion
	// Relayed says that Address is its machine's, which takes encrypted calls for it. With ByUnit, its port
	// is no port of the machine.
	Relayed, ByUnit bool

	HasCheck bool // it has a health check
	// Trial and IsUnproven are as in the ingress's table.
	Trial      int64
	IsUnproven bool

	ProxyProtocol route.ProxyProtocol // set by [Backend.For]

	rules []route.Rule      // of the version that it runs
	ports map[uint32]uint32 // see registry.Backend
}

// Equal says whether two are the same for all routes.
func (b Backend) Equal(other Backend) bool { return reflect.DeepEqual(b, other) }

// For returns the copy as one route of the table sees it. During an update, a port may be the public
// one in one version and the guarded one in the other, so only the copy's own version says where a
// route leads.
func (b Backend) For(rule route.Rule) Backend {
	if !b.Address.IsValid() {
		return b
	}
	own, has := b.ownRule(rule)
	if !has {
		return Backend{Wanted: b.Wanted, Why: "the version that it runs doesn't have this route"}
	}
	if !keepsGuards(rule, own) {
		return Backend{Wanted: b.Wanted, Why: "the version that it runs has other access rules for this route"}
	}
	b.HTTPS = own.HTTPS
	b.ProxyProtocol = own.ProxyProtocol
	if own.Port != 0 {
		b.Address = netip.AddrPortFrom(b.Address.Addr(), uint16(b.ports[uint32(own.Port)]))
	}
	return b
}

// ownRule returns the rule by which the copy's version serves the requests of a route. Without any
// options there is one port and no guard, so each version serves the routes of the other.
func (b Backend) ownRule(rule route.Rule) (own route.Rule, has bool) {
	for _, r := range b.rules {
		covers := r.Host == rule.Host && strings.HasPrefix(rule.Path+"/", strings.TrimSuffix(r.Path, "/")+"/")
		if covers && len(r.Path) > len(own.Path) {
			own, has = r, true
		}
	}
	if has {
		return own, own.Forwards()
	}
	hasOptions := func(r route.Rule) bool { return !r.Options.IsZero() }
	return rule, !hasOptions(rule) && !slices.ContainsFunc(b.rules, hasOptions)
}

// keepsGuards says whether the table's rule protects a copy whose own version has another rule. One
// guard may replace another for the same port.
func keepsGuards(table, own route.Rule) bool {
	if own.Guards.IsZero() || own.Guards.String() == table.Guards.String() {
		return true
	}
	return !table.Guards.IsZero() && table.Port == own.Port
}

// Get describes the copy that is assigned to a machine; false: there is none. It is ranked by
// the same rule as the places of a name.
func (p Backends) Get(name unit.Name, m registry.MachineID) (Backend, bool) {
	a := registry.Lookup[registry.Assignment](p.View, registry.AssignmentKey(m, name))
	if a == nil || p.Record(registry.RemovedKey(m)).Key != "" {
		return Backend{}, false
	}
	var b Backend
	var problem string
	in, _, ok := netstatus.InstancesOf(p.Snapshot).Locate(name, m, func(o *registry.Observed) (netip.Addr, string) {
		b, problem = p.locateBackend(name, m, a, o)
		return b.Address.Addr(), problem
	})
	b.Rank, b.Why, b.Wanted = in.Rank, in.Why, a.GetTarget() == registry.Target_LAUNCHED
	// A copy that still runs an earlier version has no port, and will get one by itself.
	b.Unusable = problem == in.Why && !slices.Contains([]string{"", noPortYet, noListenerYet, notReachedYet}, problem)
	return b, ok
}

// WakerOf returns the launched socket unit that starts a service; empty: there is none. It looks at
// the socket that the service's file names, and at the one with the service's name.
func (p Backends) WakerOf(service unit.Name, file unit.Hash) unit.Name {
	namesake := unit.Name(strings.TrimSuffix(string(service), "service") + "socket")
	for _, socket := range []unit.Name{p.Files.About(p.View, file, service).Socket, namesake} {
		u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(socket))
		isLaunched := u != nil && u.Target == registry.Target_LAUNCHED
		if isLaunched && p.Files.About(p.View, unit.Hash(u.File), socket).Activates == service {
			return socket
		}
	}
	return ""
}

const (
	noPortYet     = "it has reported no port; it gets one when it starts with Route="
	noListenerYet = "it is " + unitstatus.NotListening
)

// locateBackend checks a report. The address must be the machine's own, or one of its slice, and the
// ports must be those of the unit's file.
func (p Backends) locateBackend(
	name unit.Name, m registry.MachineID, a *registry.Assignment, o *registry.Observed,
) (_ Backend, whyNot string) {
	b := o.GetBackend()
	switch {
	case b.GetProblem() != "":
		return Backend{}, b.GetProblem()
	case b != nil && b.Port == 0:
		return Backend{}, noListenerYet
	case b.GetPort() == 0 || b.GetPort() > math.MaxUint16:
		return Backend{}, noPortYet
	}
	name, isStandIn := name.StandsInFor()
	u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
	about, file, known := p.routedVersion(name, u, a, unit.Hash(cmp.Or(b.File, o.File)))
	if isStandIn && a.Generation == u.GetGeneration() { // its own file is derived from the unit's
		file = u.GetFile()
	}
	hasOwnPort := func(r route.Rule) bool { return r.Port != 0 }
	if !known && (len(b.Ports) > 0 || slices.ContainsFunc(about.Routing.Rules, hasOwnPort)) {
		return Backend{}, "it runs a version that the cluster store lacks, whose routes may have other ports; adopt or restart the unit"
	}
	if wrong := contradiction(about, b); wrong != "" {
		return Backend{}, "its machine reports " + wrong + ", which the unit's file doesn't allow; restart the unit, and inspect that machine if this stays"
	}
	var address netip.Addr
	if n := unit.Network(b.Network); n != "" {
		slice, _ := netip.ParsePrefix(registry.Lookup[registry.MachineSubnet](p.View, registry.SubnetKey(n, m)).GetPrefix()) // without one, no address is in it
		address, whyNot = netstatus.AddressIn(slice, n, o)
	} else {
		address, whyNot = p.encryptedAddressOf(m)
	}
	if !address.IsValid() {
		return Backend{}, whyNot
	}
	found := Backend{
		Address: netip.AddrPortFrom(address, uint16(b.Port)), Version: runningVersion(u, a, o, file),
		rules: about.Routing.Rules, ports: b.Ports, HasCheck: o.Health != "",
		Relayed: b.Network == "", ByUnit: b.Network == "" && b.ByUnit,
	}
	// An instance that waits for its turn may still be watched for an earlier change.
	if o.Watch != registry.WatchState_WATCH_NONE && o.Generation >= u.GetGeneration() {
		found.Trial = o.MainStartUnixUs
		found.IsUnproven = o.Watch.Withholds() && !registry.ComesBack(u)
	}
	return found, ""
}

// encryptedAddressOf is addressOf, unless the machine has found its port for encrypted calls closed.
func (p Backends) encryptedAddressOf(m registry.MachineID) (address netip.Addr, whyNot string) {
	for _, f := range p.Machine(m).Record.GetPathFaults() {
		if f.Kind == reach.KindBackends {
			return netip.Addr{}, strings.Map(phrase.Printable, fmt.Sprintf("%s; on %s: %s", f.What, p.Called(m), f.Fix))
		}
	}
	return p.addressOf(m)
}

// routedVersion describes the newest version of a unit that differs from a running file only in what
// needs no restart. If there is none, as after a restore, it describes the newest.
func (p Backends) routedVersion(
	name unit.Name, u *registry.Unit, a *registry.Assignment, runs unit.Hash,
) (_ status.About, file string, known bool) {
	describe := func(file string) status.About { return p.Files.About(p.View, unit.Hash(file), name) }
	isRun := func(file string) bool { return file != "" && p.Files.Alike(p.View, runs, unit.Hash(file)) }
	before := u.GetRollout().GetBefore().GetFile()
	files := []string{u.GetFile(), before}
	for _, v := range u.GetHistory() {
		files = append(files, v.GetFile())
	}
	files = append(files, a.File)
	i := slices.IndexFunc(files, isRun)
	if i < 0 {
		return describe(u.GetFile()), string(runs), false
	}
	about := describe(files[i])
	if files[i] != before && registry.UnderWay(u) && isRun(before) { // a rollout has the routes of both versions
		about.Routing.Rules = slices.Concat(about.Routing.Rules, describe(before).Routing.Rules)
	}
	return about, files[i], true
}

// contradiction names the part of a report that a unit's file rules out; empty: none.
func contradiction(about status.About, b *registry.Backend) string {
	l := about.Listening
	if l == nil {
		return "a route"
	}
	if b.Network != "" && !slices.Contains(l.Networks, unit.Network(b.Network)) {
		return fmt.Sprintf("the network %.64q", b.Network)
	}
	for _, option := range about.Routing.Ports() {
		inside, reported := option, b.Ports[uint32(option)]
		if option == 0 {
			inside, reported = l.DefaultPort, b.Port
		}
		if !netstatus.IsPort(reported) || !mayLeadTo(l, b.Network != "" || b.ByUnit, uint16(reported), inside) {
			return fmt.Sprintf("the port %d", reported)
		}
	}
	return ""
}

// mayLeadTo says whether a reported port can be the way to a port of the program. inside is zero if
// only the machine knows it, from an image or a socket unit.
func mayLeadTo(l *unit.Listening, isOwnPort bool, reported, inside uint16) bool {
	if isOwnPort || l.OnMachine {
		return inside == 0 || reported == inside
	}
	return l.PublishesMore || slices.ContainsFunc(l.Published, func(p publish.Port) bool {
		switch {
		case inside < p.Inside || inside > p.InsideLast:
			return false
		case p.Fixed():
			return reported == p.First+(inside-p.Inside)
		}
		return p.First == 0 || p.First <= reported && reported <= p.Last
	})
}
