package networks

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/unit"
)

const (
	shop    = unit.Network("shop.network")
	webText = "[Container]\nImage=web\nContainerName=web\nNetwork=shop.network\n"
)

var (
	webA = member{unitInstance{"a", "web@1.service"}, shop, webText, "10.48.1.2"}
	webB = member{unitInstance{"b", "web@2.service"}, shop, webText, "10.48.2.2"}
)

// shopCluster has machines a, b and c, and an instance of web on the first two.
func shopCluster(t *testing.T) *cluster {
	c := newCluster(t)
	c.write(put(registry.NetworkKey(shop), &registry.Network{Epoch: 1, Blocks: []string{"10.48.0.0/21"}}),
		put(registry.ServiceAddressKey(shop, "web"), &registry.ServiceAddress{Address: "10.48.0.2"}))
	c.write(slices.Concat(machine("a", shop, "10.48.1.0/24"), machine("b", shop, "10.48.2.0/24"), machine("c", shop, "10.48.3.0/24"))...)
	c.write(webA.running()...)
	c.write(webB.running()...)
	return c
}

// pass lets time pass in a synctest bubble, until all work is done.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// received returns the views that a follower gets within 10 ms.
func (c *cluster) received(f *follower) (views []overlay.View) {
	c.Helper()
	pass(10 * time.Millisecond)
	select {
	case <-f.wake:
	default:
		return nil
	}
	pieces, err := c.news(f)
	if err != nil {
		c.Fatal(err)
	}
	for line := range bytes.Lines(bytes.Join(pieces, nil)) {
		var v overlay.View
		if err := json.Unmarshal(line, &v); err != nil {
			c.Fatalf("%v: %s", err, line)
		}
		views = append(views, v)
	}
	return views
}

func (c *cluster) gossipLoses(m registry.MachineID) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.unheard[m] = true
}

// summary has the peers, the ready instances of web, and the running ones.
func summary(v overlay.View) string {
	var words []string
	for _, p := range v.Peers {
		word := p.Hostname
		if p.Key == "" {
			word += "(keyless)"
		}
		if p.Lost {
			word += "(lost)"
		}
		words = append(words, word)
	}
	web := v.Services[slices.IndexFunc(v.Services, func(s overlay.Service) bool { return s.Name == "web" })]
	return strings.ReplaceAll(fmt.Sprintf("%s; ready %v; running %v", strings.Join(words, " "), web.Ready, v.Running), "10.48.", "")
}

func TestViews(t *testing.T) {
	type ops = []registry.Op
	const all, onlyA, withoutB = "a b c; ready [1.2 2.2]; running [1.2 2.2]", "a b c; ready [1.2]; running [1.2 2.2]", "a b c; ready [1.2]; running [1.2]"
	at := func(address string) ops {
		return ops{webB.reported(func(o *registry.Observed) { o.Addresses[string(shop)] = address })}
	}
	tunnel := func(m registry.MachineID, key string, port uint32) registry.Op {
		return put(registry.TunnelKey(m), &registry.Tunnel{PublicKey: key, Port: port})
	}
	drainB, awayB := put(registry.SettingsKey("b"), &registry.Settings{Drain: true}), put(registry.AwayKey("b"), &registry.Away{SinceUnixMs: 1 << 41})
	noLeases := ops{drop(registry.AliveKey("a")), drop(registry.AliveKey("b")), drop(registry.AliveKey("c"))}
	for _, test := range []struct {
		name    string
		write   ops
		unheard registry.MachineID
		after   time.Duration
		want    string
	}{
		{name: "healthy instances are ready", want: all},
		{name: "an unhealthy one only runs", write: ops{webB.reported(unhealthy)}, want: onlyA},
		{name: "so does a withdrawn one", write: ops{webB.reported(func(o *registry.Observed) { o.Withdrawn = true })}, want: onlyA},
		{name: "and a stopping one", write: ops{webB.reported(func(o *registry.Observed) { o.Active = "deactivating" })}, want: onlyA},
		{name: "and a leaving one", write: ops{webB.assigned(registry.Target_GONE)}, want: onlyA},
		{name: "a leaving one serves while no other can", write: ops{webA.reported(unhealthy), webB.assigned(registry.Target_GONE)},
			want: "a b c; ready [2.2]; running [1.2 2.2]"},
		{name: "until its machine withdraws it", want: "a b c; ready []; running [1.2 2.2]",
			write: ops{webA.reported(unhealthy), webB.assigned(registry.Target_GONE),
				webB.reported(func(o *registry.Observed) { o.Withdrawn = true })}},
		{name: "an unclaimed one only runs", write: ops{drop(registry.AssignmentKey("b", webB.unit))}, want: onlyA},
		{name: "also while its clusterd is stopped", write: ops{drop(registry.AssignmentKey("b", webB.unit)), awayB}, want: onlyA},
		{name: "a failed one is lost", write: ops{webB.reported(func(o *registry.Observed) { o.Active = "failed" })}, want: withoutB},
		{name: "so is one that waits for its restart", write: ops{webB.reported(func(o *registry.Observed) { o.Active, o.Sub = "activating", "auto-restart" })}, want: withoutB},
		{name: "and one of an earlier boot", write: ops{webB.reported(func(o *registry.Observed) { o.Incarnation = "old" })}, want: withoutB},
		{name: "an address in another machine's slice is ignored", write: at("10.48.1.9"), want: withoutB},
		{name: "so is the gateway", write: at("10.48.2.1"), want: withoutB},
		{name: "and nonsense", write: at("::1%x"), want: withoutB},
		{name: "a drained machine is avoided", write: ops{drainB}, want: onlyA},
		{name: "unless it has the only instance", write: ops{drainB, webA.reported(unhealthy)}, want: "a b c; ready [2.2]; running [1.2 2.2]"},
		{name: "the only instance serves while its clusterd is stopped", write: ops{awayB, drop(registry.AliveKey("b")), webA.reported(unhealthy)},
			unheard: "b", after: time.Minute, want: "a b c; ready [2.2]; running [1.2 2.2]"},
		{name: "all serve when all leases are lost", write: noLeases, want: all},
		{name: "however long, while gossip hears their machines", write: noLeases, after: time.Minute, want: "a(lost) b(lost) c(lost); ready [1.2 2.2]; running [1.2 2.2]"},
		{name: "but not one that was unhealthy", write: append(ops{webB.reported(unhealthy)}, noLeases...), want: onlyA},
		{name: "the only instance serves on the last machine without a lease", write: ops{drop(registry.AliveKey("b")), webA.reported(unhealthy)},
			want: "a b c; ready [2.2]; running [1.2 2.2]"},
		{name: "gossip alone makes a machine avoided", unheard: "b", after: feed.PollInterval, want: onlyA},
		{name: "a death needs no event", write: ops{drop(registry.AliveKey("b"))}, unheard: "b", after: 2*time.Second + feed.PollInterval, want: "a b(lost) c; ready [1.2]; running [1.2]"},
		{name: "a removed machine leaves", write: ops{put(registry.RemovedKey("b"), &registry.Removed{})}, want: "a c; ready [1.2]; running [1.2]"},
		{name: "a short key is refused", write: ops{tunnel("b", "AAEC", 1)}, want: "a b(keyless) c; ready [1.2 2.2]; running [1.2 2.2]"},
		{name: "so is another spelling of a key", write: ops{tunnel("b", keyOf("a")+"\n", 1)}, want: "a b(keyless) c; ready [1.2 2.2]; running [1.2 2.2]"},
		{name: "and a port out of range", write: ops{tunnel("b", keyOf("b"), 1<<16)}, want: "a b(keyless) c; ready [1.2 2.2]; running [1.2 2.2]"},
		{name: "a key stays with its first machine, also when that writes again", write: ops{tunnel("a", keyOf("b"), 1), tunnel("b", keyOf("b"), 2)},
			want: "a(keyless) b c; ready [1.2 2.2]; running [1.2 2.2]"},
		{name: "a proof beats the order, which a restart forgets", write: ops{proven("a"), proven("b")},
			want: "a(keyless) b c; ready [1.2 2.2]; running [1.2 2.2]"},
		{name: "a key is free when its machine has dropped it", write: ops{tunnel("a", keyOf("b"), 1), drop(registry.TunnelKey("b"))},
			want: "a b(keyless) c; ready [1.2 2.2]; running [1.2 2.2]"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := shopCluster(t)
				f := c.join("c", shop)
				views := c.received(f)
				for _, op := range test.write {
					c.write(op)
					views = append(views, c.received(f)...)
				}
				c.gossipLoses(test.unheard)
				pass(test.after)
				views = append(views, c.received(f)...)
				if got := summary(views[len(views)-1]); got != test.want {
					t.Errorf("got  %s\nwant %s", got, test.want)
				}
			})
		})
	}
}

func TestAnUnclaimedInstanceServesOnlyWhereItHasServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shopCluster(t)
		f := c.join("c", shop)
		held := c.received(f)[0]
		for _, step := range []struct {
			write []registry.Op
			ready string
		}{
			{[]registry.Op{drop(registry.AssignmentKey("b", webB.unit)), drop(registry.UnitKey(webB.unit))}, "ready [1.2 2.2]"},
			{[]registry.Op{webB.reported(unhealthy)}, "ready [1.2]"},
			{[]registry.Op{webB.reported(nil)}, "ready [1.2]"},
		} {
			c.write(step.write...)
			if held = c.received(f)[0].After(held); !strings.Contains(summary(held), step.ready) {
				t.Errorf("got %s, want %s", summary(held), step.ready)
			}
		}
	})
}

func TestNamesAreThoseOfTheRunningVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shopCluster(t)
		f := c.join("c", shop)
		updated := webA
		updated.text += "NetworkAlias=www\n"
		for _, step := range []struct {
			write []registry.Op
			want  string
		}{
			{updated.submitted(), "{www true invalid IP [] [] []}"},
			{[]registry.Op{updated.reported(nil)}, "{www true invalid IP [10.48.1.2] [] []}"},
			{[]registry.Op{put(registry.ServiceAddressKey(shop, "www"), &registry.ServiceAddress{Address: "10.48.0.3"})}, "{www true 10.48.0.3 [10.48.1.2] [] []}"},
		} {
			c.write(step.write...)
			want := "[{1.web false invalid IP [10.48.1.2] [] []} {2.web false invalid IP [10.48.2.2] [] []} {web false 10.48.0.2 [10.48.1.2 10.48.2.2] [] []} " + step.want + "]"
			var services []string
			for _, s := range c.received(f)[0].Services {
				services = append(services,
					fmt.Sprintf("{%s %t %v %v %v %v}", s.Name, s.Alias, s.Address, s.Ready, s.Spare, s.Composed))
			}
			if got := fmt.Sprint(services); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		}
	})
}

func TestViewNeedsASliceAndTheEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shopCluster(t)
		f := c.join("d", shop, "unknown.network")
		for _, step := range []struct {
			name  string
			write []registry.Op
			want  int
		}{
			{"without a slice", nil, 0},
			{"with a slice", machine("d", shop, "10.48.4.0/24"), 1},
			{"after a restore", []registry.Op{put(registry.ClusterKey, &registry.Cluster{Epoch: 2}), webA.reported(unhealthy)}, 0},
			{"once it is settled", []registry.Op{put(registry.NetworkKey(shop), &registry.Network{Epoch: 2})}, 1},
			{"after its slice was freed", []registry.Op{drop(registry.SubnetKey(shop, "d"))}, 0},
		} {
			if step.write != nil {
				c.write(step.write...)
			}
			if got := c.received(f); len(got) != step.want {
				t.Errorf("%s: got %v, want %d views", step.name, got, step.want)
			}
		}
	})
}

// The other control machine may have made a view at any revision up to the present one.
func TestFirstViewIsNotOlderThanAnyOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shopCluster(t)
		c.received(c.join("a", shop))
		c.write(put(registry.PendingKey("other.service"), &registry.Pending{}))
		f := c.join("c", shop)
		elsewhere, first := overlay.View{Epoch: 1, Revision: int64(c.cache.Revision())}, c.received(f)[0]
		if first.OlderThan(elsewhere) {
			t.Errorf("the first view has revision %d, the registry %d", first.Revision, elsewhere.Revision)
		}
		c.gossipLoses("b")
		pass(feed.PollInterval)
		if next := c.received(f)[0]; next.OlderThan(first) {
			t.Errorf("a change by gossip has revision %d, after %d", next.Revision, first.Revision)
		}
	})
}

func TestStaleCopySendsNothing(t *testing.T) {
	for name, notice := range map[string]func(*cluster){
		"at a beat":             func(*cluster) { pass(api.WatchBeat + feed.PollInterval) },
		"before news of gossip": func(c *cluster) { c.gossipLoses("b"); pass(feed.PollInterval) },
		"when its watch fails":  func(c *cluster) { c.Update(registry.Changes{Err: registry.ErrNoAnswer}, registry.View{}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := shopCluster(t)
				f := c.join("c", shop)
				c.received(f)
				c.lock.Lock()
				c.cutOff = true
				c.lock.Unlock()
				notice(c)
				if pieces, err := c.news(f); len(pieces) > 0 || api.ExitCode(err) != api.ExitNoAnswer {
					t.Errorf("got %q, %v", pieces, err)
				}
			})
		})
	}
}

func TestStreamBeatsWithoutNews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shopCluster(t)
		from, to := io.Pipe()
		defer from.Close()
		f := c.follow("stranger", 1, []unit.Network{shop})
		go func() {
			_ = feed.Stream(t.Context(), to, time.Second, f.wake, func() ([][]byte, error) { return c.news(f) }, nil)
		}()
		var got [2]byte
		if _, err := io.ReadFull(from, got[:]); err != nil || string(got[:]) != "\n\n" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestChangeWakesOnlyItsNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		members := c.populate(20, 5)
		var followers []*follower
		for _, m := range members {
			followers = append(followers, c.join(m.machine, m.network))
		}
		woken := func(ops ...registry.Op) (n int) {
			c.write(ops...)
			pass(10 * time.Millisecond)
			for _, f := range followers {
				n += len(f.wake)
			}
			for _, f := range followers {
				c.received(f)
			}
			return n
		}
		got := []int{woken(), woken(members[7].reported(unhealthy)), woken(members[8].reported(func(o *registry.Observed) { o.Restarts = 1 }))}
		if want := []int{100, 5, 0}; !slices.Equal(got, want) {
			t.Errorf("woken at first, by a change of health, and by a change that no view shows: %v, want %v", got, want)
		}
		for _, f := range followers {
			c.leave(f)
		}
		if len(c.followed)+len(c.followers) > 0 {
			t.Errorf("%d networks and %d followers are left", len(c.followed), len(c.followers))
		}
	})
}

// proven is a tunnel with the key and the proof of machine b.
func proven(m registry.MachineID) registry.Op {
	key := overlay.NewKey([32]byte{}, "b")
	return put(registry.TunnelKey(m), &registry.Tunnel{PublicKey: key.Public, KeyProof: key.Proof, Port: overlay.Port})
}

func TestAMachineInTheRangeIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shopCluster(t)
		c.write(put(registry.NetworkKey(shop), &registry.Network{Epoch: 1, Range: "10.48.0.0/12", Blocks: []string{"10.48.0.0/21"}}))
		f := c.join("c", shop)
		expect := func(shared bool) {
			t.Helper()
			if views := c.received(f); len(views) == 0 || views[len(views)-1].RangeShared != shared {
				t.Fatalf("got %+v, want a view with a shared range: %v", views, shared)
			}
		}
		expect(false)
		c.write(put(registry.MachineKey("z"), &registry.Machine{Address: "10.50.0.1"})) // it is not on the network
		expect(true)
		c.write(drop(registry.MachineKey("z")))
		expect(false)
	})
}
