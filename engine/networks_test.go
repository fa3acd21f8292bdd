package engine

import (
	"fmt"
	"iter"
	"net/netip"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/controller/network"
	"github.com/clusterd/clusterd/engine/controller/network/subnet"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// addressWorld lets an index decide about networks only: the tests say where units are.
type addressWorld struct {
	*world
	x   *index
	now time.Time
}

const shopUnit = "shop-network.service"

func newAddressWorld(t *testing.T, text string) *addressWorld {
	w := &addressWorld{world: newWorld(t, text), now: start}
	w.x = w.index(nil)
	return w
}

// submit writes a unit with a text of its own.
func (w *addressWorld) submit(name unit.Name, text string) {
	h := unit.HashOf([]byte(text))
	w.commit(registry.Op{Key: registry.FileKey(h), Value: []byte(text)})
	w.say(fmt.Sprintf("unit %s inactive file=%s", name, h))
}

func (w *addressWorld) network(name unit.Network, lines ...string) {
	w.submit(name.Service(), "[Network]\nDriver=overlay\n"+strings.Join(lines, "\n")+"\n")
}

func (w *addressWorld) member(name unit.Name, lines ...string) {
	w.submit(name, "[Container]\nImage=example.com/app\nNetwork=shop.network\n"+strings.Join(lines, "\n")+"\n")
}

func (w *addressWorld) holds(m registry.MachineID, epoch uint64, held ...*registry.HeldNetwork) {
	w.put(registry.TunnelKey(m), &registry.Tunnel{Epoch: epoch, Networks: held})
}

// settle writes what is decided until nothing is, and returns how many changes that took.
func (w *addressWorld) settle() (count int) {
	w.t.Helper()
	for range 10 {
		w.feed(w.x, w.now)
		w.x.judgeMachines(w.now)
		w.x.syncDirty()
		clear(w.x.Queue.Dirty)
		changes := controllerOf[*network.Controller](w.x).Decide(w.now)
		if len(changes) == 0 {
			return count
		}
		count += len(changes)
		w.carryOut(changes)
	}
	w.t.Fatal("the networks don't come to rest")
	return count
}

// elect replaces the index by one that has just read the registry.
func (w *addressWorld) elect() {
	w.x = w.index(nil)
	all := w.records(registry.Everything())
	w.x.Records.SetView(snapshot(all))
	for _, rec := range all {
		w.x.load(rec, w.now)
	}
	w.x.finishLoad(w.now)
	w.x.followAsStandby(w.now)
	w.x.resume()
}

func (w *addressWorld) stored(n unit.Network) networkRecords {
	w.t.Helper()
	w.settle()
	return w.networkRecords(n)
}

// networkRecords is what the registry has about a network.
type networkRecords struct {
	name unit.Network
	rec  *registry.Network
	subnet.Network
	kept      map[string]bool
	revisions map[string]registry.Revision // of the slices and addresses
}

func (w *world) networkRecords(n unit.Network) networkRecords {
	s := networkRecords{name: n, kept: map[string]bool{}, revisions: map[string]registry.Revision{}}
	s.MachineSubnets, s.Addresses = map[registry.MachineID]netip.Prefix{}, map[string]netip.Addr{}
	for _, rec := range w.records(registry.Single(registry.NetworkKey(n))) {
		s.rec, _ = registry.Decode[registry.Network](rec)
		s.Blocks, s.Pools = subnet.ReadPrefixes(s.rec.GetBlocks()), subnet.ReadPrefixes(s.rec.GetPools())
	}
	for _, rec := range w.records(registry.Prefix(registry.SubnetsOf(n))) {
		slice, _ := registry.Decode[registry.MachineSubnet](rec)
		s.MachineSubnets[registry.MachineID(path.Base(rec.Key))], _ = netip.ParsePrefix(slice.GetPrefix())
		s.revisions[rec.Key] = rec.Modified
	}
	for _, rec := range w.records(registry.Prefix(registry.ServiceAddressesOf(n))) {
		a, _ := registry.Decode[registry.ServiceAddress](rec)
		s.Addresses[path.Base(rec.Key)], _ = netip.ParseAddr(a.GetAddress())
		state.SetMember(s.kept, path.Base(rec.Key), a.GetKept())
		s.revisions[rec.Key] = rec.Modified
	}
	return s
}

// expect checks which machines and names of shop.network have addresses.
func (w *addressWorld) expect(when, want string) networkRecords {
	w.t.Helper()
	s := w.stored("shop.network")
	got := fmt.Sprint(state.SortedKeys(s.MachineSubnets), state.SortedKeys(s.Addresses))
	if s.rec == nil && len(s.revisions) == 0 {
		got = "nothing"
	}
	if got != want {
		w.t.Fatalf("%s: the network has %s, want %s", when, got, want)
	}
	return s
}

func heldOf(s networkRecords, m registry.MachineID) *registry.HeldNetwork {
	return &registry.HeldNetwork{Name: string(s.name), Blocks: s.rec.Blocks, Pools: s.rec.Pools, MachineSubnet: s.MachineSubnets[m].String()}
}

func TestSlicesFollowAssignments(t *testing.T) {
	w := newAddressWorld(t, "machine m1\nmachine m2\nmachine m3")
	w.network("shop.network", "Internal=yes")
	w.member("web.service")
	if s := w.expect("submitted", "[] [systemd-web web]"); !s.rec.Internal || s.rec.Epoch != 1 || s.rec.Range != "10.48.0.0/12" {
		t.Errorf("the record is %v", s.rec)
	}
	for _, m := range []registry.MachineID{"m1", "m2", "m3"} {
		w.assigned(m, shopUnit, "loaded", nil)
	}
	s := w.expect("assigned", "[m1 m2 m3] [systemd-web web]")
	w.holds("m1", 1, heldOf(s, "m1"))
	w.holds("m2", 1, heldOf(s, "m2"))
	w.say("dies m2")
	for m := range s.MachineSubnets {
		w.remove(registry.AssignmentKey(m, shopUnit))
	}
	w.expect("taken off", "[m1 m2] [systemd-web web]")
	w.say("unit shop-network.service gone g2")
	w.remove(registry.TunnelKey("m1"))
	w.expect("destroyed while a dead machine holds it", "[m2] [systemd-web web]")
	w.say("removed m2")
	w.expect("that machine is removed", "nothing")
	if left := w.records(registry.Prefix(registry.TunnelsPrefix)); len(left) > 0 {
		t.Errorf("%s is left", left[0].Key)
	}
}

func TestNamesKeepTheirAddresses(t *testing.T) {
	w := newAddressWorld(t, "machine m1")
	w.member("web@1.service", "ContainerName=web-%i", "NetworkAlias=old")
	w.member("web@2.service", "ContainerName=web-%i", "NetworkAlias=old")
	w.submit("other.service", "[Container]\nImage=example.com/app\nNetwork=other.network\n")
	w.submit("other-network.service", "[Network]\n")
	if w.settle() > 0 {
		t.Fatal("there was work to do without an overlay network")
	}
	w.network("shop.network")
	w.assigned("m1", "web@1.service", "launched", nil)
	before := w.expect("the network comes last", "[] [1.web 2.web old web web-1 web-2]")
	w.say("unit web@2.service gone g2")
	was := w.fileOf("web@1.service")
	w.member("web@1.service", "ContainerName=web-%i", "NetworkAlias=new")
	w.put(registry.UnitKey("web@1.service"), &registry.Unit{File: w.fileOf("web@1.service"), Target: registry.Target_LAUNCHED, History: []*registry.UnitVersion{{File: was}}})
	w.expect("during an update", "[] [1.web new old web web-1]")
	if w.elect(); w.settle() > 0 {
		t.Error("a new leader changed the network")
	}
	w.assigned("m1", "web@1.service", "launched", nil)
	if after := w.expect("after it", "[] [1.web new web web-1]"); after.Addresses["web"] != before.Addresses["web"] {
		t.Errorf("web had %s, and has %s", before.Addresses["web"], after.Addresses["web"])
	}
}

func TestMemberMayBeNamedLikeANetwork(t *testing.T) {
	w := newAddressWorld(t, "")
	w.network("shop.network", "# shop.network is no member of itself")
	w.member("social-network.service", "ContainerName=social")
	w.expect("submitted", "[] [social social-network]")
}

func TestManyNamesAreWrittenInParts(t *testing.T) {
	w := newAddressWorld(t, "")
	w.network("shop.network")
	for i := range 300 {
		w.submit(unit.Name(fmt.Sprintf("web@%d.service", i)), "[Service]\nExecStart=/bin/true\n[X-Cluster]\nNetwork=shop.network\n")
	}
	if s := w.stored("shop.network"); len(s.Addresses) != 301 || len(s.Pools) != 2 {
		t.Fatalf("%d names in the pools %v", len(s.Addresses), s.Pools)
	}
	w.remove(registry.UnitKey(shopUnit))
	w.expect("destroyed", "nothing")
}

// countingView counts the records below networks/ that are read.
type countingView struct {
	state.View
	count *int
}

func (v countingView) Get(key string) (registry.Record, bool) {
	if strings.HasPrefix(key, registry.NetworksPrefix) {
		*v.count++
	}
	return v.View.Get(key)
}

func (v countingView) Range(r registry.Range) iter.Seq[registry.Record] {
	for rec := range v.View.Range(r) {
		v.Get(rec.Key)
	}
	return v.View.Range(r)
}

// The two pools of the subnet have room for 28 names, so new ones often start at a taken address.
func TestOneChangeReadsFewRecords(t *testing.T) {
	w := newAddressWorld(t, "machine m1\nassigned m1 shop-network.service loaded")
	w.network("shop.network", "Subnet=10.200.0.0/25")
	add := func(name string) { w.member(unit.Name(name+".service"), "ContainerName="+name) }
	for i := range 20 {
		add(fmt.Sprint("old", i))
	}
	w.settle()
	decide := func(readsMax int) []state.Change {
		t.Helper()
		reads := 0
		w.feed(w.x, w.now)
		w.x.syncDirty()
		clear(w.x.Queue.Dirty)
		w.x.Records.View = countingView{w.x.Records.View, &reads}
		changes := controllerOf[*network.Controller](w.x).Decide(w.now)
		if reads > readsMax {
			t.Fatalf("%d records were read, want at most %d", reads, readsMax)
		}
		return changes
	}
	for i := range 8 {
		add(fmt.Sprint("new", i))
		w.carryOut(decide(2))
		decide(2)
	}
	w.say("unit old0.service gone g2")
	w.x.revert([]unit.Name{decide(2)[0].Unit}) // it doesn't commit
	w.carryOut(decide(3))
	w.say("garbage networks/shop.network/names/old1")
	w.settle()
	w.put(registry.ServiceAddressKey("shop.network", "old2"), &registry.ServiceAddress{Address: w.stored("shop.network").Addresses["old3"].String()})
	for i := range 3 {
		add(fmt.Sprint("beyond", i))
	}
	s, distinct := w.stored("shop.network"), map[netip.Addr]bool{}
	for _, a := range s.Addresses {
		state.SetMember(distinct, a, a.IsValid())
	}
	if len(s.Addresses) != 30 || len(distinct) != 30 || len(s.Pools) != 3 || len(s.MachineSubnets) != 1 {
		t.Errorf("the network is %+v, want 30 names with addresses of their own", s.Network)
	}
}

func TestNetworkProblemsEnd(t *testing.T) {
	w := newAddressWorld(t, "machine m1")
	says := func(when, got, want string) {
		t.Helper()
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Fatalf("%s: got %q, want %q", when, got, want)
		}
	}
	w.network("first.network", "Subnet=10.200.0.0/16")
	w.settle()
	w.network("shop.network", "Subnet=10.200.8.0/22")
	says("it overlaps", w.stored("shop.network").rec.Problem, "Subnet=10.200.8.0/22 overlaps 10.200.0.0/16 of first.network")
	w.remove(registry.UnitKey("first-network.service"))
	says("the other is destroyed", w.stored("shop.network").rec.Problem, "")
	w.put(registry.MachineKey("m2"), version.Current.MarkMachine(&registry.Machine{Hostname: "m2", Address: "10.200.9.9"}))
	says("a machine joins", w.stored("shop.network").rec.Problem, "Subnet=10.200.8.0/22 contains 10.200.9.9, the address of m2")
	w.say("removed m2\nassigned m1 shop-network.service loaded")
	says("it is removed", w.expect("assigned", "[m1] []").rec.Problem, "")
	w.network("shop.network", "Subnet=10.201.0.0/22")
	says("Subnet= changes", w.stored("shop.network").rec.Note, "Subnet=10.201.0.0/22 is not in effect yet")
	w.remove(registry.AssignmentKey("m1", shopUnit))
	s := w.expect("no machine has it", "[] []")
	says("no machine has it", s.rec.Blocks[0]+s.rec.Note, "10.201.0.0/22")
}

// backUp makes a registry in which m1 has shop.network, and returns what m1 and m2 hold later on.
func backUp(t *testing.T) (w *addressWorld, m1, m2 *registry.HeldNetwork) {
	w = newAddressWorld(t, "machine m1\nmachine m2\nassigned m1 shop-network.service loaded")
	w.network("shop.network")
	w.member("web.service", "ContainerName=web")
	s := w.expect("before the backup", "[m1] [web]")
	w.remove(registry.AssignmentKey("m1", shopUnit))
	w.say("dies m1\ndies m2\nrestored")
	m1, m2 = heldOf(s, "m1"), heldOf(s, "m1")
	m2.Blocks = append(m2.Blocks, "10.48.0.0/20")
	m2.MachineSubnet = "10.48.3.0/24"
	m2.Pools = append(m2.Pools, "10.48.4.0/24")
	m2.Addresses = map[string]string{"web": "10.48.4.7", "db": "10.48.4.8"}
	return w, m1, m2
}

func TestRestoreAdoptsWhatMachinesHold(t *testing.T) {
	w, m1, m2 := backUp(t)
	w.holds("m1", 2, m1)
	w.say("returns m1 boot1")
	if w.network("new.network"); w.settle() > 0 {
		t.Fatal("addresses changed before m2 had reported")
	}
	w.holds("m2", 2, m2)
	w.say("observed m2 db.service active unclaimed\nreturns m2 boot1")
	s := w.expect("all have reported", "[m1 m2] [db web]")
	if got := fmt.Sprint(s.rec.Epoch, s.MachineSubnets["m2"], s.Addresses); got != "2 10.48.3.0/24 map[db:10.48.4.8 web:10.48.4.7]" || w.stored("new.network").rec == nil {
		t.Fatalf("adopted %s", got)
	}
	m2.Addresses = nil
	w.holds("m2", 2, m2)
	w.elect()
	w.expect("db runs unclaimed", "[m1 m2] [db web]")
	w.remove(registry.ObservedKey("m2", "db.service"))
	w.expect("db is stopped", "[m1 m2] [web]")
	w.say("dies m1")
	if w.network("newer.network"); len(w.stored("newer.network").Blocks) == 0 {
		t.Error("a new network waits for a machine that fell silent after the restore")
	}
}

func TestLateMachineIsAdopted(t *testing.T) {
	w, m1, m2 := backUp(t)
	w.holds("m1", 2, m1)
	w.say("returns m1 boot1")
	w.settle()
	w.now = w.now.Add(time.Minute)
	if s := w.expect("m2 is dead", "[m1] [web]"); s.rec.Epoch != 2 {
		t.Fatalf("the network has epoch %d", s.rec.Epoch)
	}
	w.holds("m2", 2, m2)
	w.say("returns m2 boot1")
	if s := w.expect("it is back", "[m1 m2] [web]"); s.MachineSubnets["m2"].String() != m2.MachineSubnet || s.rec.Full != "" {
		t.Errorf("m2 got %s, and holds %s; full: %q", s.MachineSubnets["m2"], m2.MachineSubnet, s.rec.Full)
	}
}

func TestNothingNewIsGivenWhileAMachineIsAwaited(t *testing.T) {
	for name, end := range map[string]func(w *addressWorld){
		"confirmed dead": func(w *addressWorld) {
			w.put(registry.AwayKey("m2"), &registry.Away{Shutdown: true, ConfirmedBy: "operator"})
		},
		"removed": func(w *addressWorld) { w.remove(registry.MachineKey("m2")) },
		"reported, and died": func(w *addressWorld) {
			w.say("machine m2\ndies m2")
			w.elect()
			w.settle()
			w.now = w.now.Add(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, m1, _ := backUp(t)
			w.holds("m1", 2, m1)
			w.say("returns m1 boot1\nmachine m3\nassigned m3 shop-network.service loaded")
			w.network("new.network")
			w.settle()
			w.now = w.now.Add(time.Minute)
			const fix = "clusterctl machine confirm-dead m2"
			shop, other := w.expect("m2 is dead", "[m1] [web]"), w.stored("new.network")
			if !strings.HasSuffix(shop.rec.Full, fix) || !strings.HasSuffix(other.rec.Problem, fix) || len(other.Blocks) > 0 {
				t.Fatalf("the networks are %v and %v", shop.rec, other.rec)
			}
			end(w)
			shop, other = w.expect("m2 is not awaited", "[m1 m3] [web]"), w.stored("new.network")
			if shop.rec.Full != "" || other.rec.Problem != "" || len(other.Blocks) == 0 {
				t.Errorf("the networks are %v and %v", shop.rec, other.rec)
			}
		})
	}
}

func TestUnknownMachineGetsNoSliceThatIsInUse(t *testing.T) {
	w, m1, _ := backUp(t)
	w.holds("m1", 2, m1)
	w.say("returns m1 boot1\nreturns m2 boot1\nmachine m2")
	w.expect("all known machines have reported", "[m1] [web]")
	w.holds("m9", 2, m1)
	w.say("machine m9")
	w.expect("m9 returns with the slice of m1", "[m1] [web]")
	w.say("assigned m9 shop-network.service loaded")
	if s := w.expect("it has a member", "[m1 m9] [web]"); s.MachineSubnets["m1"].String() != m1.MachineSubnet ||
		s.MachineSubnets["m9"] == s.MachineSubnets["m1"] {
		t.Errorf("the slices are %v", s.MachineSubnets)
	}
}

func TestNetworkThatTheBackupLacks(t *testing.T) {
	w := newAddressWorld(t, "machine m1\nrestored")
	w.holds("m1", 2, &registry.HeldNetwork{
		Name: "shop.network", Blocks: []string{"10.48.0.0/21"}, MachineSubnet: "10.48.3.0/24", Pools: []string{"10.48.0.0/24"}, Addresses: map[string]string{"web": "10.48.0.7"},
	})
	w.say("observed m1 web.service active unclaimed")
	w.network("other.network", "Subnet=10.48.0.0/20")
	if s := w.expect("it has no unit", "[m1] [web]"); s.rec.Epoch == 2 || w.stored("other.network").rec.Problem == "" {
		t.Fatalf("it is %v, and another network is %v", s.rec, w.stored("other.network").rec)
	}
	w.network("shop.network")
	w.expect("the network is adopted", "[m1] [web]")
	w.member("web.service", "ContainerName=web")
	if s := w.expect("its member, too", "[m1] [web]"); fmt.Sprint(s.rec.Epoch, s.MachineSubnets, s.Addresses, s.kept) != "2 map[m1:10.48.3.0/24] map[web:10.48.0.7] map[]" {
		t.Errorf("it is %+v", s)
	}
}

func TestLateMachineKeepsANetworkThatTheBackupLacks(t *testing.T) {
	w := newAddressWorld(t, "machine m1\nmachine m2\ndies m1\ndies m2\nrestored\nreturns m1 boot1")
	w.holds("m1", 2)
	w.settle()
	w.now = w.now.Add(time.Minute)
	w.settle()
	w.holds("m2", 2, &registry.HeldNetwork{Name: "shop.network", Blocks: []string{"10.48.0.0/21"}, MachineSubnet: "10.48.3.0/24", Pools: []string{"10.48.0.0/24"}})
	w.say("returns m2 boot1")
	w.expect("m2 is back", "[m2] []")
}

func TestLostWriteLeavesANetworkItsBlock(t *testing.T) {
	w := newAddressWorld(t, "machine m1")
	w.network("shop.network")
	w.feed(w.x, w.now)
	w.x.syncDirty()
	lost, _ := registry.Decode[registry.Network](registry.Record{Value: controllerOf[*network.Controller](w.x).Decide(w.now)[0].Ops[0].Value})
	w.x.hooks.Resume.Call()
	if got := w.stored("shop.network").rec.Blocks[0]; got != lost.Blocks[0] {
		t.Errorf("it gets %s, as if %s belonged to another network", got, lost.Blocks[0])
	}
}

func TestMachinesWordGivesNoSlice(t *testing.T) {
	for _, since := range []string{"", "restored"} {
		w := newAddressWorld(t, "machine m1\nmachine m2\nmachine m3\n"+since+"\nassigned m1 shop-network.service loaded")
		w.network("shop.network")
		before := w.expect("at first", "[m1] []")
		epoch, free := before.rec.Epoch, heldOf(before, "m1")
		free.MachineSubnet = strings.Replace(before.rec.Blocks[0], "/21", "/24", 1)
		free.Pools, free.Addresses = nil, map[string]string{"../x": "1.2.3.4"}
		invented := &registry.HeldNetwork{Name: "invented.network", Blocks: []string{"10.200.0.0/21"},
			MachineSubnet: "10.200.1.0/24"}
		w.holds("m2", epoch, free, invented, &registry.HeldNetwork{Name: "a/slices/b.network"}, &registry.HeldNetwork{Name: "bad.network", Blocks: []string{"::/0"}, MachineSubnet: "::/0"})
		w.say("garbage tunnels/m1")
		if w.settle() > 0 {
			t.Errorf("%q: a machine's record changed the networks", since)
		}
		w.holds("m3", epoch, heldOf(before, "m1"))
		w.say("assigned m3 shop-network.service loaded")
		if s := w.expect("m3 names the slice of m1", "[m1 m3] []"); s.MachineSubnets["m1"] != before.MachineSubnets["m1"] ||
			s.MachineSubnets["m3"] == s.MachineSubnets["m1"] {
			t.Errorf("%q: the slices are %v", since, s.MachineSubnets)
		}
		if w.network("invented.network"); len(w.stored("invented.network").MachineSubnets) > 0 {
			t.Errorf("%q: a machine got a slice of a network by naming it first", since)
		}
	}
}
