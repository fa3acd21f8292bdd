package reached

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

const site = "[Service]\nExecStart=/bin/app\n[X-Cluster]\nRoute=shop.test\nRoutePort=80\n"

// cluster has two control machines, of which one reaches no machine. Its network is a map.
type cluster struct {
	*testing.T
	store     *mem.Store
	cache     *registry.Cache
	listeners sync.Map // the machine at each endpoint
	calls     atomic.Int32
}

// inCluster runs a test with the machines a and b, and without the ingress.
func inCluster(t *testing.T, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c, log := &cluster{T: t, store: mem.New(mem.Options{})}, slog.New(slog.DiscardHandler)
		c.cache = registry.NewCache(c.store, []registry.Range{registry.Everything()}, log)
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		for _, cutOff := range []bool{false, true} {
			run := Checker{c.cache, c.store, func(ctx context.Context, m registry.MachineID, at netip.AddrPort) error {
				c.calls.Add(1)
				switch there, listens := c.listeners.Load(at.String()); {
				case cutOff || !listens:
					<-ctx.Done()
					return ctx.Err()
				case there != m:
					return fmt.Errorf("it is machine %s", there)
				}
				return nil
			}, log}.Follow()
			running.Go(func() { run(t.Context()) })
		}
		running.Go(func() { _ = c.cache.Run(t.Context()) })
		c.write(registry.Op{Key: registry.FileKey(unit.HashOf([]byte(site))), Value: []byte(site)})
		c.moves("a", "192.0.2.1:7421")
		c.moves("b", "192.0.2.2:7421")
		test(c)
	})
}

func put(key string, m registry.Message) registry.Op {
	return registry.Op{Key: key, Value: registry.Encode(m)}
}

func (c *cluster) write(ops ...registry.Op) {
	if _, err := c.store.Commit(c.Context(), nil, ops); err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) enable() {
	c.write(put(registry.IngressKey, &registry.Ingress{}))
	c.expect("a", time.Second, "192.0.2.1:80")
}

// registers writes what a machine with a routed unit does.
func (c *cluster) registers(m registry.MachineID, address, api string) {
	file := string(unit.HashOf([]byte(site)))
	c.write(put(registry.MachineKey(m), &registry.Machine{Address: address, Api: api}), put(registry.AliveKey(m), &registry.Alive{Incarnation: "boot"}),
		put(registry.AssignmentKey(m, "web.service"), &registry.Assignment{File: file, Target: registry.Target_LAUNCHED}),
		put(registry.ObservedKey(m, "web.service"), &registry.Observed{File: file, Active: "active", Incarnation: "boot", Backend: &registry.Backend{Port: 80}}))
}

func (c *cluster) moves(m registry.MachineID, endpoint string) {
	c.listeners.Store(endpoint, m)
	c.registers(m, netip.MustParseAddrPort(endpoint).Addr().String(), endpoint)
}

// expect compares where the ingress calls a machine after a while. "!" marks a problem for status.
func (c *cluster) expect(m registry.MachineID, after time.Duration, want string) {
	c.Helper()
	<-time.After(after)
	synctest.Wait()
	b, _ := ingressstatus.BackendsOf(status.New(c.cache.View(), nil, status.Health{}, time.Now())).Get("web.service", m)
	got := map[bool]string{true: "! "}[b.Unusable] + b.Why
	if b.Address.IsValid() {
		got = b.Address.String()
	}
	if !strings.HasPrefix(got, want) {
		c.Errorf("%s after %v: %q, want %q", m, after, got, want)
	}
}

const (
	beingChecked = "the address of its machine is being checked"
	notFound     = "! its machine is not found at "
)

func TestFalseAddressGetsNoRequest(t *testing.T) {
	for name, tt := range map[string]struct{ address, api, want string }{
		"another machine's":            {"192.0.2.1", "192.0.2.1:7421", "192.0.2.1:7421, which it has registered: "},
		"in another spelling":          {"::ffff:192.0.2.1", "192.0.2.1:7421", "192.0.2.1:7421"},
		"with a closed port":           {"192.0.2.1", "192.0.2.1:9", "192.0.2.1:9"},
		"an outside host":              {"198.51.100.7", "198.51.100.7:7421", "198.51.100.7:7421"},
		"with its API at the true one": {"198.51.100.7", "192.0.2.2:7421", "198.51.100.7:7421"},
		"without an API":               {"198.51.100.7", "", "198.51.100.7:0"},
		"a member of a network":        {"10.48.1.2", "10.48.1.2:7421", "10.48.1.2:7421"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.enable()
				for _, m := range []registry.MachineID{"b", "new"} {
					c.registers(m, tt.address, tt.api)
					c.expect(m, 0, beingChecked)
					c.expect(m, time.Minute, notFound+tt.want)
				}
				written := c.cache.Revision()
				if c.expect("a", 10*time.Minute, "192.0.2.1:80"); c.cache.Revision() != written {
					c.Error("a failure is written again and again")
				}
				c.moves("b", "192.0.2.2:7421")
				c.expect("b", time.Second, "192.0.2.2:80")
			})
		})
	}
}

func TestLocalAddressIsNotEvenCalled(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.enable()
		c.calls.Store(0)
		for _, address := range []string{"127.0.0.1", "::1", "::ffff:127.0.0.1", "169.254.0.7", "fe80::1", "2001:db8::1%eth0", "0.0.0.0", "224.0.0.1", "shop.test", ""} {
			c.registers("b", address, "192.0.2.2:7421")
			c.expect("b", time.Minute, "! the address of its machine is not one that the ingress can call")
		}
		if c.calls.Load() > 0 {
			c.Errorf("%d calls", c.calls.Load())
		}
	})
}

func TestHonestMachinesAreServed(t *testing.T) {
	for name, test := range map[string]func(*cluster){
		"a new address, while another machine is silent": func(c *cluster) {
			c.registers("a", "192.0.2.9", "192.0.2.9:7421")
			c.moves("b", "[2001:db8::2]:7421")
			c.expect("b", time.Second, "[2001:db8::2]:80")
		},
		"two swap their addresses": func(c *cluster) {
			c.moves("a", "192.0.2.2:7421")
			c.moves("b", "192.0.2.1:7421")
			c.expect("a", 10*time.Second, "192.0.2.2:80")
			c.expect("b", 0, "192.0.2.1:80")
		},
		"one gets the address that another still names": func(c *cluster) {
			c.moves("b", "192.0.2.1:7421")
			c.expect("b", time.Second, "192.0.2.1:80")
			c.expect("a", time.Minute, notFound)
		},
		"two behind one NAT address": func(c *cluster) {
			c.moves("b", "192.0.2.1:8421")
			c.expect("b", time.Second, "192.0.2.1:80")
			c.expect("a", 0, "192.0.2.1:80")
		},
		"a firewall is opened late": func(c *cluster) {
			c.registers("b", "192.0.2.3", "192.0.2.3:7421")
			c.expect("b", time.Hour, notFound)
			c.listeners.Store("192.0.2.3:7421", registry.MachineID("b"))
			c.expect("b", retryMax+callMax, "192.0.2.3:80")
		},
		"clusterd is away": func(c *cluster) {
			c.listeners.Clear()
			c.expect("b", time.Hour, "192.0.2.2:80")
		},
		"a control machine needs no check": func(c *cluster) {
			c.write(put(registry.MemberKey("b"), &registry.Member{}))
			c.registers("b", "192.0.2.3", "192.0.2.3:7421")
			c.expect("b", time.Minute, "192.0.2.3:80")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.enable()
				test(c)
			})
		})
	}
}

func TestUpgradeTakesNoRouteOutOfService(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.listeners.Delete("192.0.2.2:7421")
		c.registers("liar", "192.0.2.1", "192.0.2.1:9")
		c.write(put(registry.IngressKey, &registry.Ingress{}))
		for pause := time.Millisecond; pause < time.Minute; pause *= 2 {
			c.expect("a", pause, "192.0.2.1:80")
			c.expect("b", 0, "192.0.2.2:80")
		}
		c.expect("liar", 0, notFound)
		c.registers("b", "192.0.2.3", "192.0.2.3:7421")
		c.expect("b", time.Minute, notFound)
	})
}

func TestNothingIsKeptWithoutNeed(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.expect("a", time.Hour, "192.0.2.1:80")
		if _, begun := c.cache.Get(registry.AddressChecksKey); begun || c.calls.Load() > 0 {
			c.Error("addresses are checked without an ingress")
		}
		c.enable()
		c.write(registry.Op{Delete: registry.Single(registry.MachineKey("b"))})
		c.expect("a", time.Second, "192.0.2.1:80")
		if _, kept := c.cache.Get(registry.ReachedKey("b")); kept {
			c.Error("a removed machine keeps its record")
		}
	})
}

// No release without the checks had workers, so none has routes to keep in service.
func TestAddressOfAWorkerIsNeverAssumed(t *testing.T) {
	inCluster(t, func(c *cluster) {
		worker := map[string]string{registry.FactWorker: "yes"}
		for m, address := range map[registry.MachineID]string{"b": "192.0.2.2", "liar": "198.51.100.7"} {
			c.registers(m, address, address+":7421")
			c.write(put(registry.MachineKey(m), &registry.Machine{Address: address, Api: address + ":7421", Facts: worker}))
		}
		c.enable()
		c.expect("b", 0, "192.0.2.2:80")
		c.expect("liar", 0, beingChecked)
		c.expect("liar", time.Minute, notFound)
	})
}
