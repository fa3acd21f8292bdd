package networks

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

// cluster is a registry in memory with a running directory. Gossip hears all machines at first.
type cluster struct {
	testing.TB
	*Directory
	store   *mem.Store
	cache   *registry.Cache
	running sync.WaitGroup

	lock    sync.Mutex
	unheard map[registry.MachineID]bool
	missing map[registry.MachineID]time.Time
	cutOff  bool // from the registry
}

func newCluster(t testing.TB) *cluster {
	c := &cluster{TB: t, store: mem.New(mem.Options{}), unheard: map[registry.MachineID]bool{}, missing: map[registry.MachineID]time.Time{}}
	c.cache = registry.NewCache(c.store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	files, health := status.NewFiles(), status.Health{
		Timeouts:  status.Timeouts{Grace: status.DeadAfter, Settle: status.Settle, AwayLimit: status.AwayLimit},
		Suspected: c.suspected, Seen: c.seen,
		Boot: func(m registry.MachineID) string {
			if c.suspected(m) {
				return ""
			}
			return "boot"
		},
	}
	c.Directory = NewDirectory(func(v registry.View) *status.Snapshot { return status.New(v, files, health, time.Now()) }, c.fresh)
	c.cache.Subscribe(func(news registry.Changes) { c.Update(news, c.cache.View()) })
	c.running.Go(func() { _ = c.cache.Run(t.Context()) })
	c.running.Go(func() { c.Run(t.Context()) })
	t.Cleanup(c.running.Wait)
	c.write(put(registry.ClusterKey, &registry.Cluster{Epoch: 1}))
	return c
}

func (c *cluster) suspected(m registry.MachineID) bool {
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.unheard[m]
}

func (c *cluster) seen(m registry.MachineID, living bool, _ registry.Revision) status.Presence {
	c.lock.Lock()
	defer c.lock.Unlock()
	if !living && c.missing[m].IsZero() {
		c.missing[m] = time.Now()
	}
	return status.Presence{Living: living, Missing: c.missing[m], GivenUp: c.unheard[m]}
}

func (c *cluster) fresh(ctx context.Context) error {
	c.lock.Lock()
	cutOff := c.cutOff
	c.lock.Unlock()
	if cutOff {
		return registry.ErrNoAnswer
	}
	return c.cache.Fresh(ctx)
}

func (c *cluster) write(ops ...registry.Op) {
	for some := range slices.Chunk(ops, c.store.OpsMax()) {
		if _, err := c.store.Commit(c.Context(), nil, some); err != nil {
			c.Fatal(err)
		}
	}
}

// join follows networks as the handler does.
func (c *cluster) join(m registry.MachineID, networks ...unit.Network) *follower {
	if err := c.cache.Fresh(c.Context()); err != nil {
		c.Fatal(err)
	}
	return c.follow(m, c.cache.Revision(), networks)
}

func put(key string, m registry.Message) registry.Op {
	return registry.Op{Key: key, Value: registry.Encode(m)}
}

func drop(key string) registry.Op { return registry.Op{Delete: registry.Single(key)} }

func keyOf(m registry.MachineID) string {
	key := sha256.Sum256([]byte(m))
	return base64.StdEncoding.EncodeToString(key[:])
}

// machine returns the records of a living machine with a machine subnet of a network.
func machine(m registry.MachineID, n unit.Network, slice string) []registry.Op {
	return []registry.Op{
		put(registry.MachineKey(m), &registry.Machine{Hostname: string(m), Address: "192.0.2.1"}),
		put(registry.AliveKey(m), &registry.Alive{Incarnation: "boot"}),
		put(registry.TunnelKey(m), &registry.Tunnel{PublicKey: keyOf(m), Port: overlay.Port}),
		put(registry.SubnetKey(n, m), &registry.MachineSubnet{Prefix: slice}),
	}
}

// member is a unit's copy that is active and healthy.
type member struct {
	unitInstance
	network unit.Network
	text    string
	address string
}

func (m member) file() string { return string(unit.HashOf([]byte(m.text))) }

func (m member) submitted() []registry.Op {
	return []registry.Op{
		{Key: registry.FileKey(unit.Hash(m.file())), Value: []byte(m.text)},
		put(registry.UnitKey(m.unit), &registry.Unit{File: m.file(), Target: registry.Target_LAUNCHED}),
	}
}

func (m member) assigned(target registry.Target) registry.Op {
	return put(registry.AssignmentKey(m.machine, m.unit), &registry.Assignment{File: m.file(), Target: target})
}

func (m member) reported(edit func(*registry.Observed)) registry.Op {
	o := &registry.Observed{Active: "active", Health: "healthy", File: m.file(), Incarnation: "boot", Addresses: map[string]string{string(m.network): m.address}}
	if edit != nil {
		edit(o)
	}
	return put(registry.ObservedKey(m.machine, m.unit), o)
}

func (m member) running() []registry.Op {
	return append(m.submitted(), m.assigned(registry.Target_LAUNCHED), m.reported(nil))
}

func unhealthy(o *registry.Observed) { o.Health = "unhealthy" }
