package overlays

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/registry"
	views "github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

const (
	me       = registry.MachineID("11111111111111111111111111111111")
	shop     = unit.Network("shop.network")
	web      = unit.Name("web.service")
	slice1   = "10.48.1.0/24"
	slice2   = "10.48.2.0/24"
	holding1 = "epoch 1: shop.network 10.48.1.0/24"
)

// machine is a hook with all that surrounds it.
type machine struct {
	*Hook
	t       *testing.T
	store   *mem.Store
	runDir  string
	epoch   atomic.Uint64
	views   chan views.View // a view without a name ends the stream
	changed chan struct{}
	here    []hook.Unit
	stop    func(cause error)

	lock       sync.Mutex
	containers []Container
	kernel     []Route
	defined    netip.Prefix
	calls      []string
}

func onMachine(t *testing.T, test func(*machine)) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{t: t, store: mem.New(mem.Options{}), runDir: t.TempDir(), views: make(chan views.View), changed: make(chan struct{}, 1)}
		m.epoch.Store(1)
		m.start()
		defer func() { m.stop(nil) }()
		test(m)
	})
}

// joined is onMachine with shop.network on slice1, and web.service on it.
func joined(t *testing.T, test func(*machine)) {
	onMachine(t, func(m *machine) {
		m.write(shop.Service(), "[X-Network]\nDriver=overlay\n")
		m.write(web, "[X-Cluster]\nNetwork=shop.network\n")
		m.send(view(1, 10, slice1))
		m.run(webAt("10.48.1.2", 1))
		m.want("calls", m.took(), "follow [shop.network]; report web.service")
		test(m)
	})
}

func locked[T any](m *machine, value *T) T {
	m.lock.Lock()
	defer m.lock.Unlock()
	return *value
}

func (m *machine) change(do func()) {
	m.lock.Lock()
	defer m.lock.Unlock()
	do()
}

// prepare is the start of a clusterd up to where the machine counts as alive.
func (m *machine) prepare() {
	env := hook.Env{Units: m, Epoch: m.epoch.Load, Store: m.store, Machine: me, RunDir: m.runDir, Log: slog.New(slog.DiscardHandler)}
	m.Hook = New(env, Config{
		Follow:     m.followViews,
		Routes:     func() ([]Route, error) { return locked(m, &m.kernel), nil },
		Containers: func() ([]Container, error) { return locked(m, &m.containers), nil },
		Defined:    func(unit.Network) netip.Prefix { return locked(m, &m.defined) },
		Alive: func(c Container) bool {
			return slices.ContainsFunc(locked(m, &m.containers), func(live Container) bool { return live.Start == c.Start })
		},
		Watch: func(ctx context.Context, changed func()) {
			for ctx.Err() == nil {
				select {
				case <-ctx.Done():
				case <-m.changed:
					changed()
				}
			}
		},
		Drain: func(context.Context, int) {},
		AwaitWithdrawn: func(_ context.Context, s overlay.State, a netip.Addr) []string {
			return []string{fmt.Sprint(s.Name, " ", a)}
		},
	})
	m.Adopt(slices.Values(m.here))
	m.ReportFirst(m.t.Context())
}

func (m *machine) start() {
	m.prepare()
	ctx, cancel := context.WithCancelCause(m.t.Context())
	var running sync.WaitGroup
	running.Go(func() { m.Run(ctx) })
	m.stop = func(cause error) { cancel(cause); running.Wait() }
	synctest.Wait()
}

func (m *machine) followViews(ctx context.Context, networks []unit.Network) iter.Seq2[views.View, error] {
	m.called("follow %v", networks)
	return func(yield func(views.View, error) bool) {
		for {
			var v views.View
			select {
			case <-ctx.Done():
			case v = <-m.views:
			}
			if v.Name == "" {
				yield(v, registry.ErrNoAnswer)
				return
			}
			if !yield(v, nil) {
				return
			}
		}
	}
}

func (m *machine) Report(_ context.Context, u unit.Name)            { m.called("report %s", u) }
func (m *machine) Restart(_ context.Context, u unit.Name, _ string) { m.called("restart %s", u) }

func (m *machine) called(format string, args ...any) {
	m.change(func() { m.calls = append(m.calls, fmt.Sprintf(format, args...)) })
}

// took returns the calls since the last time, sorted.
func (m *machine) took() (calls string) {
	synctest.Wait()
	m.change(func() { calls, m.calls = strings.Join(slices.Sorted(slices.Values(m.calls)), "; "), nil })
	return calls
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) want(what, got, want string) {
	m.t.Helper()
	if got != want {
		m.t.Errorf("%s:\n got %s\nwant %s", what, got, want)
	}
}

func (m *machine) write(name unit.Name, text string) {
	f, err := unit.Parse(string(name), []byte(text))
	m.must(err)
	u := hook.Unit{Name: name, Loaded: container.Loaded{File: f}}
	m.here = append(m.here, u)
	m.must(m.Notify(m.t.Context(), hook.Writing, u))
	synctest.Wait()
}

func (m *machine) remove(name unit.Name) {
	m.here = slices.DeleteFunc(m.here, func(u hook.Unit) bool { return u.Name == name })
	m.must(m.Notify(m.t.Context(), hook.Gone, hook.Unit{Name: name}))
	synctest.Wait()
}

func (m *machine) send(v views.View) {
	m.views <- v
	synctest.Wait()
}

func (m *machine) run(containers ...Container) {
	m.change(func() { m.containers = containers })
	hook.Signal(m.changed)
	synctest.Wait()
}

// pass lets time pass on the bubble's clock.
func (m *machine) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (m *machine) commit(op registry.Op) {
	_, err := m.store.Commit(m.t.Context(), nil, []registry.Op{op})
	m.must(err)
}

func (m *machine) tunnel() (*registry.Tunnel, registry.Revision) {
	found, err := m.store.Range(m.t.Context(), registry.Single(registry.TunnelKey(me)))
	if m.must(err); len(found.Records) == 0 {
		return nil, 0
	}
	t, err := registry.Decode[registry.Tunnel](found.Records[0])
	m.must(err)
	return t, found.Records[0].Modified
}

func (m *machine) recorded() string {
	t, _ := m.tunnel()
	if t == nil {
		return "nothing"
	}
	text := fmt.Sprintf("epoch %d:", t.Epoch)
	for _, n := range t.Networks {
		if text += " " + n.Name + " " + n.MachineSubnet + n.Refusal; len(n.Addresses) > 0 {
			text += fmt.Sprint(" ", n.Addresses)
		}
	}
	return text
}

func (m *machine) filed() string {
	s, err := m.dir.Get(shop)
	if err != nil {
		return "nothing"
	}
	return fmt.Sprintf("%d/%d %s", s.Epoch, s.Revision, s.Own.MachineSubnet)
}

func (m *machine) addressOfWeb() string {
	r, _ := m.Route(web)
	return r.Addresses[string(shop)]
}

func view(epoch uint64, revision int64, slice string) views.View {
	ready := []netip.Addr{netip.MustParseAddr("10.48.1.2"), netip.MustParseAddr("10.48.7.2")}
	return views.View{
		Name: shop, Epoch: epoch, Revision: revision, Blocks: []netip.Prefix{netip.MustParsePrefix("10.48.0.0/21")},
		Peers:    []views.Peer{{Machine: me, MachineSubnet: netip.MustParsePrefix(slice)}, {Machine: "other", MachineSubnet: netip.MustParsePrefix("10.48.7.0/24")}},
		Services: []views.Service{{Name: "web", Address: netip.MustParseAddr("10.48.0.1"), Ready: ready}},
	}
}

func webAt(address string, start uint64) Container {
	return Container{Name: "web", Unit: web, Start: start, Addresses: map[unit.Network]netip.Addr{shop: netip.MustParseAddr(address)}}
}

func TestAMachineWithoutOverlayNetworksLeavesNoTrace(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.write(shop.Service(), "[X-Network]\nDriver=bridge\n")
		m.pass(time.Minute)
		files, err := os.ReadDir(m.runDir)
		m.must(err)
		m.want("record, files and calls", fmt.Sprint(m.recorded(), files, m.took()), "nothing[]")
	})
}

func TestASliceIsRecordedBeforeItIsUsed(t *testing.T) {
	defer unix.Umask(unix.Umask(0o027))
	onMachine(t, func(m *machine) {
		m.write(shop.Service(), "[X-Network]\nDriver=overlay\n")
		m.store.Cut()
		m.send(view(1, 10, slice1))
		m.pass(time.Minute)
		m.want("without a registry", m.filed(), "nothing")
		m.store.Heal()
		m.pass(time.Minute)
		m.want("record", m.recorded(), holding1)
		m.want("file", m.filed(), "1/10 "+slice1)
		for path, want := range map[string]string{string(m.dir): "drwxr-xr-x", m.keyFile: "-rw-------"} {
			info, err := os.Stat(path)
			m.must(err)
			m.want(path, info.Mode().String(), want)
		}
	})
}

func TestOnlyNewerViewsOfTheAgentsRegistryCount(t *testing.T) {
	joined(t, func(m *machine) {
		_, before := m.tunnel()
		m.store.Cut()
		m.send(view(1, 12, slice1))
		m.want("newer, without the cluster store", m.filed(), "1/12 "+slice1)
		m.store.Heal()
		m.send(views.View{})
		m.send(view(1, 11, slice1))
		m.send(view(2, 13, slice1))
		m.pass(time.Minute)
		m.want("after an end, and after another epoch", m.took(), "follow [shop.network]; follow [shop.network]")
		m.epoch.Store(0)
		m.send(view(1, 14, slice1))
		m.want("older, of another epoch, or ignored", m.filed(), "1/12 "+slice1)
		if _, after := m.tunnel(); after != before {
			t.Error("the record was written again")
		}
	})
}

func TestANetworkEndsWithItsUnitAndItsLastContainer(t *testing.T) {
	joined(t, func(m *machine) {
		m.remove(shop.Service())
		m.want("with a container", m.recorded()+" "+m.filed(), holding1+" 1/10 "+slice1)
		m.change(func() { m.containers = nil }) // it died, and its record stays
		m.pass(time.Second)
		m.want("without", m.recorded()+" "+m.filed()+" "+m.took(), "nothing nothing report web.service")
	})
}

// rejoin has a machine leave shop.network and get it again, while nsrun still has its definition.
func (m *machine) rejoin(slice string) {
	m.change(func() { m.defined = netip.MustParsePrefix(slice1) })
	m.run()
	m.remove(shop.Service())
	m.write(shop.Service(), "[X-Network]\nDriver=overlay\n")
	m.send(view(1, 11, slice))
}

func TestANetworkReturnsOnlyAfterItsRemovalHasEnded(t *testing.T) {
	for _, slice := range []string{slice1, slice2} {
		joined(t, func(m *machine) {
			for range 2 {
				m.rejoin(slice)
				m.pass(time.Second)
				m.want("while the old definition is there", m.filed(), "nothing")
				m.change(func() { m.defined = netip.Prefix{} })
				m.pass(time.Second)
				m.want("afterwards", m.filed(), "1/11 "+slice)
				m.pass(time.Minute)
			}
		})
	}
}

func TestANewClusterdAwaitsTheRemovalToo(t *testing.T) {
	joined(t, func(m *machine) {
		m.rejoin(slice1)
		m.stop(nil)
		m.start()
		m.send(view(1, 11, slice1))
		m.want("file", m.filed(), "nothing")
	})
}

func TestANetworkThatReturnsAtOnceIsFollowedAnew(t *testing.T) {
	joined(t, func(m *machine) {
		m.run()
		m.took()
		m.mu.Lock() // no goroutine of the hook sees the moment without the network
		m.note(hook.Unit{Name: shop.Service()})
		m.leaveUnused()
		m.note(m.here[0])
		m.mu.Unlock()
		m.want("calls", m.took(), "follow [shop.network]")
	})
}

func TestANetworkReturnsAlthoughItsRemovalNeverEnds(t *testing.T) {
	joined(t, func(m *machine) {
		m.rejoin(slice1)
		m.pass(40 * time.Second)
		m.want("file", m.filed(), "1/11 "+slice1)
	})
}

func TestANewClusterdGoesOnWithoutAWrite(t *testing.T) {
	joined(t, func(m *machine) {
		_, before := m.tunnel()
		m.stop(nil)
		m.here = m.here[:1] // so that Route doesn't look for itself
		m.start()
		m.want("address", m.addressOfWeb(), "10.48.1.2")
		if _, after := m.tunnel(); after != before {
			t.Error("the record was written again")
		}
	})
}

func TestALostOrOldRecordIsReplaced(t *testing.T) {
	joined(t, func(m *machine) {
		m.commit(registry.Op{Delete: registry.Single(registry.TunnelKey(me))})
		m.send(view(1, 11, slice1))
		m.want("lost", m.recorded(), holding1)
		m.stop(nil)
		m.runDir, m.here, m.containers = t.TempDir(), nil, nil
		m.prepare()
		m.want("after a reboot", m.recorded(), "nothing")
	})
}

func TestARestoredRegistryLearnsWhatIsHeld(t *testing.T) {
	joined(t, func(m *machine) {
		m.stop(registry.ErrRestored)
		m.store = mem.New(mem.Options{})
		m.epoch.Store(2)
		m.prepare()
		m.want("before the machine is alive", m.recorded(), "epoch 2: shop.network 10.48.1.0/24 map[web:10.48.0.1]")
		m.start()
		m.want("file meanwhile", m.filed(), "1/10 "+slice1)
		m.send(view(2, 3, slice1))
		m.want("with a view", m.recorded()+" "+m.filed(), "epoch 2: shop.network 10.48.1.0/24 2/3 "+slice1)
	})
}

// fullUntil is a registry that is out of space for a while.
type fullUntil struct {
	registry.Records
	end time.Time
}

func (f fullUntil) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if time.Now().Before(f.end) {
		return 0, registry.ErrFull
	}
	return f.Records.Commit(ctx, preconditions, ops)
}

func TestFirstReportWaitsForSpaceInARestoredRegistry(t *testing.T) {
	joined(t, func(m *machine) {
		m.stop(registry.ErrRestored)
		m.store = mem.New(mem.Options{})
		m.env.Store = fullUntil{m.store, time.Now().Add(time.Minute)}
		m.epoch.Store(2)
		m.ReportFirst(m.t.Context())
		m.want("before the machine is alive", m.recorded(), "epoch 2: shop.network 10.48.1.0/24 map[web:10.48.0.1]")
	})
}

func TestContainersFollowToAnotherSlice(t *testing.T) {
	joined(t, func(m *machine) {
		m.send(view(1, 11, slice2))
		m.want("until nsrun has it", m.took()+m.addressOfWeb(), "report web.service")
		m.change(func() { m.defined = netip.MustParsePrefix(slice2) })
		m.pass(time.Second)
		m.want("then", m.took(), "restart web.service")
		m.run(webAt("10.48.2.2", 2))
		m.pass(time.Minute)
		m.want("afterwards", m.took()+" "+m.addressOfWeb(), "report web.service 10.48.2.2")
	})
}

func TestANewRunsAddressDoesNotWaitForTheWatch(t *testing.T) {
	joined(t, func(m *machine) {
		m.change(func() { m.containers = []Container{webAt("10.48.1.3", 2)} })
		m.want("address", m.addressOfWeb(), "10.48.1.3")
		m.want("withdrawal", fmt.Sprint(m.Hook.AwaitWithdrawn(t.Context(), web)), "[shop.network 10.48.1.3]")
	})
}

func TestARemovedMachineKeepsItsOwnPartOnly(t *testing.T) {
	joined(t, func(m *machine) {
		m.stop(registry.ErrRemoved)
		s, err := m.dir.Get(shop)
		m.must(err)
		m.want("epoch, peers and instances", fmt.Sprint(s.Epoch, len(s.Peers), s.Services[0].Ready), "0 1 [10.48.1.2]")
	})
}

var vpn = []Route{{netip.MustParsePrefix("10.48.4.0/24"), "a route"}}

func TestARefusalLastsAsLongAsItsCause(t *testing.T) {
	const refused = "epoch 1: shop.network its addresses 10.48.0.0/21 overlap a route; set another Subnet= in shop.network"
	blocks := func(m *machine, block string) {
		m.commit(registry.Op{Key: registry.NetworkKey(shop), Value: registry.Encode(&registry.Network{Blocks: []string{block}})})
	}
	for name, end := range map[string]func(*machine){
		"the route goes":    func(m *machine) { m.change(func() { m.kernel = nil }) },
		"the blocks change": func(m *machine) { blocks(m, "10.49.0.0/21") },
		"the network goes":  func(m *machine) { m.commit(registry.Op{Delete: registry.Single(registry.NetworkKey(shop))}) },
	} {
		t.Run(name, func(t *testing.T) {
			onMachine(t, func(m *machine) {
				blocks(m, "10.48.0.0/21")
				m.change(func() { m.kernel = vpn })
				m.write(shop.Service(), "[X-Network]\nDriver=overlay\n")
				m.send(view(1, 10, slice1))
				m.want("at first", m.recorded()+" "+m.filed(), refused+" nothing")
				_, before := m.tunnel()
				m.remove(shop.Service())
				m.stop(nil)
				m.start()
				m.pass(time.Minute)
				if _, after := m.tunnel(); after != before {
					t.Errorf("without the unit, the record changed to %s", m.recorded())
				}
				end(m)
				m.pass(recheckEach)
				m.want("at last", m.recorded(), "nothing")
			})
		})
	}
}

func TestARunningNetworkIsNeverRefused(t *testing.T) {
	joined(t, func(m *machine) {
		m.change(func() { m.kernel = vpn })
		m.send(view(1, 11, slice1))
		m.pass(time.Minute)
		m.want("record and file", m.recorded()+" "+m.filed(), holding1+" 1/11 "+slice1)
	})
}

func TestANewBlockThatOverlapsARouteIsLeftOut(t *testing.T) {
	joined(t, func(m *machine) {
		lan, inLAN := netip.MustParsePrefix("10.48.17.0/24"), netip.MustParseAddr("10.48.17.2")
		grown := view(1, 11, slice1)
		grown.Blocks = append(grown.Blocks, netip.MustParsePrefix("10.48.16.0/20"), netip.MustParsePrefix("10.48.32.0/19"))
		grown.Peers = append(grown.Peers, views.Peer{Machine: "third", MachineSubnet: lan})
		grown.Pools, grown.Running = []netip.Prefix{netip.MustParsePrefix("10.48.16.0/24")}, []netip.Addr{inLAN}
		grown.Services = []views.Service{{Name: "db", Address: netip.MustParseAddr("10.48.16.1"), Ready: []netip.Addr{inLAN}}}
		filed := func(routes ...Route) string {
			m.change(func() { m.kernel = routes })
			m.send(grown)
			s, err := m.dir.Get(shop)
			m.must(err)
			return fmt.Sprint(s.Blocks, len(s.Peers), s.Pools, s.Running, s.Services, s.LeftOut)
		}
		m.want("with the route", filed(Route{lan, "a route"}), "[10.48.0.0/21 10.48.32.0/19] 2 [] [] "+
			"[{db false invalid IP [] [] [] [] false}] "+
			"map[10.48.16.0/20:its addresses 10.48.16.0/20 overlap a route; set another Subnet= in shop.network]")
		m.want("without it", filed(), "[10.48.0.0/21 10.48.16.0/20 10.48.32.0/19] 3 [10.48.16.0/24] [10.48.17.2] "+
			"[{db false 10.48.16.1 [10.48.17.2] [] [] [] false}] map[]")
	})
}

func TestWhichRoutesConflict(t *testing.T) {
	links := map[int]string{1: "eth0", 2: network.Tunnel, 3: network.OverlayLinkPrefix + "0a300100", 4: network.Bridge}
	for _, tt := range []struct {
		to                string
		link, table, kind int
		want              string
	}{
		{"10.0.0.0/8", 1, unix.RT_TABLE_MAIN, unix.RTN_UNICAST, "the route to 10.0.0.0/8 on eth0"},
		{"10.48.1.0/24", 4, unix.RT_TABLE_MAIN, unix.RTN_UNICAST, "the route to 10.48.1.0/24 on " + network.Bridge},
		{"10.48.1.9/32", 1, unix.RT_TABLE_LOCAL, unix.RTN_LOCAL, "the address 10.48.1.9 on eth0"},
		{"10.48.8.0/24", 1, unix.RT_TABLE_MAIN, unix.RTN_UNICAST, ""},
		{"0.0.0.0/0", 1, unix.RT_TABLE_MAIN, unix.RTN_UNICAST, ""},
		{"0.0.0.0/1", 1, unix.RT_TABLE_MAIN, unix.RTN_UNICAST, ""},
		{"10.0.0.0/8", 1, 100, unix.RTN_UNICAST, ""},
		{"10.48.0.0/12", 0, unix.RT_TABLE_MAIN, unix.RTN_UNREACHABLE, ""},
		{"10.48.1.1/32", 2, unix.RT_TABLE_LOCAL, unix.RTN_LOCAL, ""},
		{"10.48.1.0/24", 3, unix.RT_TABLE_MAIN, unix.RTN_UNICAST, ""},
	} {
		_, to, _ := net.ParseCIDR(tt.to)
		routes := foreignRoutes([]netlink.Route{{Dst: to, LinkIndex: tt.link, Table: tt.table, Type: tt.kind}}, links)
		if tt.want != "" {
			tt.want = "its addresses 10.48.0.0/21 overlap " + tt.want + "; " + renumber
		}
		if got := conflict(shop, view(1, 1, slice1).Blocks, true, routes); got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

func TestProofOutlastsTheAgentAndTheRegistry(t *testing.T) {
	joined(t, func(m *machine) {
		proven := view(1, 11, slice1)
		proven.Proof = "signed"
		m.send(proven)
		m.stop(registry.ErrRestored)
		m.store = mem.New(mem.Options{})
		m.epoch.Store(2)
		m.prepare()
		record, _ := m.tunnel()
		m.want("proof", record.Networks[0].Proof, "signed")
		m.start()
	})
}
