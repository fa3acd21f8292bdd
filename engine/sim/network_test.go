package sim

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/network/overlays"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/engine/controller/network/subnet"
	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/registry"
	views "github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

// TestAddressesAreGivenOnce has members come and go on two overlay networks while everything goes
// wrong, in half of the seeds also a restore. The machines run the real hook.
//
//test:norace it simulates many clusters
func TestAddressesAreGivenOnce(t *testing.T) {
	simulation((*world).liveOnNetworks, 300, 200200, 200243, 201487, 208536, 213259, 216817, 216973, 217659, 218216, 218657, 219485).Run(t)
}

const (
	networkKind = "lan"
	// The range has two blocks, and both networks try the same one first.
	overlayRange = "10.48.0.0/20"
)

// memberText is the text of the units me3-… and me2-…, by their digit.
func memberText(digit string) string {
	return "[Unit]\nRequires=lan" + digit + "-network.service\n[Service]\nExecStart=/bin/serve\n[X-Cluster]\nNetwork=lan" + digit + ".network\n"
}

// lans is what the rules know of overlay networks.
type lans struct {
	texts    map[unit.Network]string     // as operators gave them last
	changed  map[unit.Network]bool       // its Subnet= was changed, so its names may get new addresses
	ended    map[string]spell            // by name: its unit is destroyed, or lost with the registry
	members  int                         // how many were submitted
	restored time.Time                   // when the registry was
	heard    map[registry.MachineID]bool // alive since then
	late     map[registry.MachineID]bool // not heard when the leader stopped waiting; nil: it still waits
	unknown  map[registry.MachineID]bool // the backup lacks it
	answered map[registry.MachineID]bool // it has written its tunnel or an away mark, or is confirmed dead
	claimed  map[string]bool             // the slices that machines have reported
	awaits   bool                        // a network waits for a machine
	awaited  time.Time                   // when that was last so
}

func newLans() *lans {
	return &lans{texts: map[unit.Network]string{}, changed: map[unit.Network]bool{}, ended: map[string]spell{}}
}

// networkOf is the network of a unit whose kind ends with a digit; empty for other units.
func networkOf(u unit.Name) unit.Network {
	if digit := kindOf(u)[2:]; digit == "2" || digit == "3" {
		return unit.Network(networkKind + digit + ".network")
	}
	return ""
}

func (w *world) liveOnNetworks() {
	w.lans = newLans()
	w.found()
	r := w.dice("operator")
	for range 3 + r.IntN(4) {
		w.after(r.upTo(90*time.Second), func() { w.submitMembers(w.dice("members")) })
	}
	for range r.IntN(8) {
		do := pick(r, w.command, w.command, w.command, w.changeSubnet)
		w.after(r.upTo(2*time.Minute), func() { do(w.dice("command")) })
	}
	if r := w.dice("restore"); r.sometimes(2) {
		w.after(r.upTo(time.Minute), func() { w.backUp(r.upTo(time.Minute)) })
	}
	w.suffer(2 * time.Minute)
	if w.restores > 0 {
		w.run(time.Minute)
		if m := w.dead; m != nil && !w.lans.heard[m.id] {
			w.write(func() { w.say("operator: confirm-dead %s", m.name) }, func() []registry.Op {
				away := &registry.Away{Version: registry.RecordVersion, SinceUnixMs: time.Now().UnixMilli(), Shutdown: true, ConfirmedBy: "operator"}
				return []registry.Op{{Key: registry.AwayKey(m.id), Value: registry.Encode(away)}}
			})
		}
		for _, n := range slices.Sorted(maps.Keys(w.lans.texts)) {
			w.define(n, w.lans.texts[n])
		}
		w.adopt()
	}
	since := time.Now()
	if w.run(100 * time.Second); !w.endless {
		w.settled(since)
		w.checkJoined()
		w.destroyAll()
	}
}

func networkText(r dice, n unit.Network) string {
	fixed := fmt.Sprintf("Subnet=10.20%c.%d.0/25\n", n[len(networkKind)], r.IntN(2))
	return "[Network]\nDriver=overlay\n" + pick(r, "", fixed)
}

// define submits a network, unless the registry has it with this text.
func (w *world) define(n unit.Network, text string) {
	w.lans.changed[n] = w.lans.changed[n] || w.lans.texts[n] != "" && w.lans.texts[n] != text
	if w.lans.texts[n] = text; w.unitNow(n.Service()).File != string(unit.HashOf([]byte(text))) {
		w.order(submit, n.Service(), func(next *registry.Unit, _ string) string {
			next.Target = registry.Target_INACTIVE
			return text
		})
	}
}

func (w *world) changeSubnet(r dice) {
	if n := pick[unit.Network](r, "lan3.network", "lan2.network"); w.lans.texts[n] != "" {
		w.define(n, networkText(r, n))
	}
}

// submitMembers starts a member, and submits some more: their names fill the pools of a Subnet=.
func (w *world) submitMembers(r dice) {
	digit := pick(r, "2", "3")
	if n := unit.Network(networkKind + digit + ".network"); w.lans.texts[n] == "" {
		w.define(n, networkText(r, n))
	}
	for i := range 1 + r.IntN(6) {
		w.lans.members++
		u := unit.Name(fmt.Sprintf("me%s-%d.service", digit, w.lans.members))
		if i == 0 {
			w.names = append(w.names, u)
			w.submit(u)
			continue
		}
		w.order(submit, u, func(next *registry.Unit, text string) string {
			next.Target = registry.Target_INACTIVE
			return text
		})
	}
}

// destroyAll checks that no record of a network outlasts its units.
func (w *world) destroyAll() {
	if m := w.dead; m != nil {
		w.dead = nil
		m.boot()
		w.run(10 * time.Second)
	}
	all := maps.Clone(w.book.orders)
	for _, m := range w.machines { // a machine may have brought back units that the registry lacks
		for u := range m.systemd.files {
			all[u] = nil
		}
	}
	for _, u := range slices.Sorted(maps.Keys(all)) {
		if w.unitNow(u).File == "" {
			w.order(submit, u, func(next *registry.Unit, text string) string { next.Target = registry.Target_GONE; return text })
		}
		w.order("destroy", u, func(next *registry.Unit, _ string) string { next.Target = registry.Target_GONE; return "" })
	}
	w.run(20 * time.Second)
	for _, key := range slices.Sorted(maps.Keys(w.latest)) {
		if strings.HasPrefix(key, registry.NetworksPrefix) || strings.HasPrefix(key, registry.TunnelsPrefix) {
			w.broken("all units were destroyed, and %s is still there", key)
		}
	}
}

// overlayHook is the real hook on a machine without routes.
func (l *link) overlayHook(env hook.Env) hook.List {
	return hook.List{overlays.New(env, overlays.Config{
		Follow: func(ctx context.Context, networks []unit.Network) iter.Seq2[views.View, error] {
			return func(yield func(views.View, error) bool) {
				if err := l.follow(ctx, networks, env.Epoch(), yield); err != nil {
					yield(views.View{}, err)
				}
			}
		},
		Routes:         func() ([]overlays.Route, error) { return nil, nil },
		Containers:     l.systemd.containers,
		Alive:          func(overlays.Container) bool { return false },
		Watch:          func(context.Context, func()) {},
		Defined:        func(unit.Network) netip.Prefix { return netip.Prefix{} },
		Drain:          func(context.Context, int) {},
		AwaitWithdrawn: func(context.Context, overlay.State, netip.Addr) []string { return nil },
	})}
}

// containers has one for each running member, which keeps its machine on the network. They name
// no unit, so they take no calls, and their addresses don't matter.
func (s *systemd) containers() (all []overlays.Container, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for u, r := range s.runs {
		if n := networkOf(u); n != "" && r.alive() {
			all = append(all, overlays.Container{Addresses: map[unit.Network]netip.Addr{n: netip.IPv4Unspecified()}})
		}
	}
	return all, nil
}

// sliceKey signs the slices, so that a restored registry believes the machines that report them.
const sliceKey = "key"

// follow does what a control machine does for a machine's stream of views, until there is an error.
func (l *link) follow(ctx context.Context, networks []unit.Network, epoch uint64, yield func(views.View, error) bool) error {
	for {
		got, err := l.Range(ctx, registry.Prefix(registry.NetworksPrefix))
		if err != nil {
			return err
		}
		all := viewsIn(slices.Values(got.Records))
		for _, n := range networks {
			if v := all[n]; v.Epoch == epoch {
				if own, hasSlice := v.Peer(l.machine.id); hasSlice {
					v.Proof = views.SubnetKey(sliceKey).Proof(n, l.machine.id, own.MachineSubnet.String())
				}
				if v.Revision = int64(got.Revision); !yield(v, nil) {
					return nil
				}
			}
		}
		watching, cancel := context.WithCancel(ctx)
		for c := range l.Watch(watching, registry.Prefix(registry.NetworksPrefix), got.Revision) {
			if len(c.Events) > 0 || c.Err != nil {
				break
			}
		}
		cancel()
	}
}

// viewsIn returns the addresses in the records of networks.
func viewsIn(records iter.Seq[registry.Record]) map[unit.Network]views.View {
	all := map[unit.Network]views.View{}
	for rec := range records {
		rest, ok := strings.CutPrefix(rec.Key, registry.NetworksPrefix)
		if !ok {
			continue
		}
		n, m, name, _ := registry.CutNetworkKey(rest)
		v := all[n]
		switch v.Name = n; {
		case m != "":
			slice, _ := registry.Decode[registry.MachineSubnet](rec)
			v.Peers = append(v.Peers, views.Peer{Machine: m, MachineSubnet: netip.MustParsePrefix(slice.Prefix)})
		case name != "":
			address, _ := registry.Decode[registry.ServiceAddress](rec)
			v.Services = append(v.Services, views.Service{Name: name, Address: netip.MustParseAddr(address.Address)})
		default:
			network, _ := registry.Decode[registry.Network](rec)
			v.Epoch, v.Blocks, v.Pools = network.Epoch, subnet.ReadPrefixes(network.Blocks), subnet.ReadPrefixes(network.Pools)
		}
		all[n] = v
	}
	return all
}

// networks returns the networks that a machine's programs use.
func (m *machine) networks() []overlay.State {
	if !m.on {
		return nil
	}
	states, err := overlay.Dir(filepath.Join(m.dir, "networks")).List()
	if err != nil {
		panic(err)
	}
	return states
}

func addressIn(v views.View, name string) netip.Addr {
	if i := slices.IndexFunc(v.Services, func(s views.Service) bool { return s.Name == name }); i >= 0 {
		return v.Services[i].Address
	}
	return netip.Addr{}
}

// epoch is the registry's.
func (w *world) epoch() uint64 {
	cluster, _ := registry.Decode[registry.Cluster](w.latest[registry.ClusterKey])
	return cluster.GetEpoch()
}

// checkNetworks looks at a change of the registry.
func (w *world) checkNetworks(before map[string]registry.Record, c registry.Changes) {
	written := false
	for _, e := range c.Events {
		w.noteAnswer(e)
		switch kind, rest, _ := strings.Cut(e.Key, "/"); kind + "/" {
		case registry.NetworksPrefix:
			written = true
		case registry.TunnelsPrefix:
			w.after(2*latency, w.checkHeld) // the machine writes its files once it has the answer
		case registry.AlivePrefix:
			if w.restores > 0 && !e.Deleted {
				w.lans.heard[registry.MachineID(rest)] = true
			}
		case registry.UnitsPrefix:
			w.noteName(strings.TrimSuffix(rest, ".service"))
		}
	}
	if !written {
		return
	}
	if w.lans.awaits {
		w.lans.awaited = time.Now()
	}
	w.lans.awaits = w.awaitsMachine()
	w.checkWaited()
	was, now := viewsIn(maps.Values(before)), viewsIn(maps.Values(w.latest))
	maps.DeleteFunc(now, func(_ unit.Network, v views.View) bool { return v.Epoch != w.epoch() })
	w.checkRecords(now)
	for _, n := range slices.Sorted(maps.Keys(now)) {
		w.checkAwaited(now[n])
		if was[n].Epoch == now[n].Epoch {
			w.checkNames(was[n], now[n])
		} else if w.restores > 0 {
			w.checkAdopted(now[n])
		}
	}
}

// noteName notes whether the registry has a unit for a name.
func (w *world) noteName(name string) {
	record := w.unitNow(unit.Name(name + ".service"))
	ended := w.lans.ended[name]
	ended.set(record.File == "" || record.Target == registry.Target_GONE)
	w.lans.ended[name] = ended
}

// noteRestore is told of the restore. The backup may lack units, and have other texts of networks.
func (w *world) noteRestore() {
	w.lans.restored, w.lans.heard = time.Now(), map[registry.MachineID]bool{}
	w.lans.unknown, w.lans.answered, w.lans.claimed = map[registry.MachineID]bool{}, map[registry.MachineID]bool{}, map[string]bool{}
	for _, m := range w.machines {
		w.lans.unknown[m.id] = w.latest[registry.MachineKey(m.id)].Key == ""
	}
	if r := w.dice("unreachable"); r.sometimes(2) { // for longer than the leader waits for a report
		m := pick(r, w.machines...)
		w.say("%s is cut off", m.name)
		m.cut = true
		w.spread()
		w.after(settle+r.upTo(time.Minute), m.heal)
		w.after(settle+r.upTo(10*time.Second), func() { w.submitMembers(w.dice("members")) })
	}
	for i := range w.lans.members {
		for _, name := range []string{fmt.Sprint("me3-", i+1), fmt.Sprint("me2-", i+1)} {
			w.noteName(name)
		}
	}
}

// checkWaited checks the first write after a restore: only a machine that is lost is not waited for.
func (w *world) checkWaited() {
	if w.restores == 0 || w.lans.late != nil {
		return
	}
	w.lans.late = map[registry.MachineID]bool{}
	for _, m := range w.machines {
		if w.lans.late[m.id] = !w.lans.heard[m.id]; w.lans.late[m.id] && time.Since(w.lans.restored) < settle*9/10 {
			w.broken("addresses change after a restore before %s could report", m.name)
		}
	}
}

// noteAnswer notes what a restored registry learns of machines, other than that they are alive.
func (w *world) noteAnswer(e registry.Event) {
	for _, m := range w.machines {
		if w.restores > 0 && !e.Deleted && (e.Key == registry.TunnelKey(m.id) || e.Key == registry.AwayKey(m.id)) {
			w.lans.answered[m.id] = true
			t, _ := registry.Decode[registry.Tunnel](w.latest[registry.TunnelKey(m.id)])
			for _, held := range t.GetNetworks() {
				w.lans.claimed[held.MachineSubnet] = true
			}
		}
	}
}

// checkAwaited checks that a network has only reported slices while a machine of the backup is silent.
func (w *world) checkAwaited(now views.View) {
	for _, m := range w.machines {
		if w.restores == 0 || w.lans.unknown[m.id] || w.lans.heard[m.id] || w.lans.answered[m.id] {
			continue
		}
		for _, p := range now.Peers {
			if !w.lans.claimed[p.MachineSubnet.String()] {
				w.broken("%s of %s is given while %s may hold it", p.MachineSubnet, now.Name, m.name)
			}
		}
	}
}

// cannotJoin says that a member was placed on a machine that gets no slice while another is awaited.
func (w *world) cannotJoin(u unit.Name, m *machine) bool {
	if w.lans == nil {
		return false
	}
	// The leader may take the member off in the pass that ends the wait.
	lately := w.lans.awaits || time.Since(w.lans.awaited) < slack
	if !lately && !w.awaitsMachine() {
		return false
	}
	n := networkOf(u)
	return !slices.ContainsFunc(m.networks(), func(s overlay.State) bool { return s.Name == n })
}

// awaitsMachine says that a network's record asks for a machine to be confirmed dead.
func (w *world) awaitsMachine() bool {
	for n := range w.lans.texts {
		if rec, _ := registry.Decode[registry.Network](w.latest[registry.NetworkKey(n)]); strings.Contains(rec.GetProblem()+rec.GetFull(), "confirm-dead") {
			return true
		}
	}
	return false
}

// checkRecords checks that no address has two owners in the registry.
func (w *world) checkRecords(all map[unit.Network]views.View) {
	var blocks []netip.Prefix
	for _, v := range all {
		pieces, addresses := slices.Clone(v.Pools), []netip.Prefix{}
		for _, p := range v.Peers {
			pieces = append(pieces, p.MachineSubnet)
		}
		for _, s := range v.Services {
			addresses = append(addresses, netip.PrefixFrom(s.Address, 32))
		}
		if !fit(pieces, v.Blocks) || !fit(addresses, v.Pools) {
			w.broken("%s has an address twice, or outside its blocks: %v", v.Name, v)
		}
		blocks = append(blocks, v.Blocks...)
	}
	if !fit(blocks, blocks) {
		w.broken("two networks overlap: %v", blocks)
	}
}

// fit says that prefixes lie in others, and don't overlap.
func fit(all, in []netip.Prefix) bool {
	for i, p := range all {
		if slices.ContainsFunc(all[:i], p.Overlaps) || !slices.ContainsFunc(in, p.Overlaps) {
			return false
		}
	}
	return true
}

// checkNames checks that names keep their addresses.
func (w *world) checkNames(was, now views.View) {
	for _, s := range was.Services {
		a := addressIn(now, s.Name)
		destroyed := w.lans.ended[s.Name]
		changed := w.lans.changed[now.Name]
		inSubnet := slices.ContainsFunc(now.Blocks, func(p netip.Prefix) bool { return p.Contains(s.Address) })
		switch {
		case a == s.Address:
		case w.Excuses(exception.DestroyedName, destroyed.within(lateMax+slack)):
		case w.Excuses(exception.ChangedSubnet, changed && !inSubnet):
		case was.Epoch != now.Epoch && w.Excuses(exception.OutdatedName, changed || !destroyed.began.IsZero()):
		default:
			w.broken("%s had %s, and has %s", s.Name, s.Address, a)
		}
	}
}

// checkAdopted checks that a restored network has what the machines have that reported in time.
func (w *world) checkAdopted(now views.View) {
	for _, m := range w.machines {
		for _, s := range m.networks() {
			if s.Name != now.Name || w.Excuses(exception.LateMachine, w.lans.late[m.id]) {
				continue
			}
			if p, _ := now.Peer(m.id); p.MachineSubnet != s.Own.MachineSubnet {
				w.broken("%s holds %s of %s, and is given %s after the restore", m.name, s.Own.MachineSubnet, s.Name, p.MachineSubnet)
			}
			w.checkNames(s.View, now)
			for _, service := range s.Services {
				r := m.systemd.runs[unit.Name(service.Name+".service")]
				if a := addressIn(now, service.Name); r != nil && r.outlives && a != service.Address {
					w.broken("%s runs on %s with %s, and has %s after the restore", service.Name, m.name, service.Address, a)
				}
			}
		}
	}
}

// checkHeld checks that no two machines use the same addresses. The exception is a machine that
// joined after the backup and was unreachable during the restore, until it has the network from the
// new registry.
func (w *world) checkHeld() {
	var used []netip.Prefix
	for _, m := range w.machines {
		for _, s := range m.networks() {
			if s.Epoch != w.epoch() && w.Excuses(exception.UnknownMachine, w.lans.late[m.id] && w.lans.unknown[m.id]) {
				continue
			}
			if slices.ContainsFunc(used, s.Own.MachineSubnet.Overlaps) {
				w.broken("%s uses %s of %s, which is in use elsewhere", m.name, s.Own.MachineSubnet, s.Name)
			}
			used = append(used, s.Own.MachineSubnet)
		}
	}
}

// checkJoined checks that each member has its address, and that its machine has the network.
func (w *world) checkJoined() {
	all := viewsIn(maps.Values(w.latest))
	for _, u := range slices.Sorted(maps.Keys(w.book.orders)) {
		if networkOf(u) == "" || w.book.orders[u].Target == registry.Target_GONE {
			continue
		}
		name, v := strings.TrimSuffix(string(u), ".service"), all[networkOf(u)]
		if !addressIn(v, name).IsValid() {
			w.broken("%s has no service address", u)
		}
		for _, m := range w.machines {
			p, _ := v.Peer(m.id)
			joined := slices.ContainsFunc(m.networks(), func(s overlay.State) bool {
				return s.Name == v.Name && s.Own.MachineSubnet == p.MachineSubnet && addressIn(s.View, name) == addressIn(v, name)
			})
			if r := m.systemd.runs[u]; r != nil && r.alive() && !joined {
				w.broken("%s runs on %s, which doesn't have %s as the registry has it", u, m.name, v.Name)
			}
		}
	}
}
