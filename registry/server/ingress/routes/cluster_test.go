package routes

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	clusterversion "github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

type ops = []registry.Op

// cluster is a registry in memory with a running directory. The ingress is enabled, and gossip
// hears the machines a, b and c, which are 192.0.2.1 to .3.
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
	c.Directory = NewDirectory(func(v registry.View) *status.Snapshot { return status.New(v, files, health, time.Now()) }, c.snapshot, openSecret)
	c.cache.Subscribe(func(news registry.Changes) { c.Update(news, c.cache.View()) })
	c.running.Go(func() { _ = c.cache.Run(t.Context()) })
	c.running.Go(func() { c.Run(t.Context()) })
	t.Cleanup(c.running.Wait)
	c.write(put(registry.ClusterKey, &registry.Cluster{Epoch: 1}), put(registry.IngressKey, &registry.Ingress{}))
	for i, m := range []registry.MachineID{"a", "b", "c"} {
		c.write(machineAt(m, fmt.Sprint("192.0.2.", i+1)), alive(m))
	}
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
	if living {
		delete(c.missing, m)
	} else if c.missing[m].IsZero() {
		c.missing[m] = time.Now()
	}
	return status.Presence{Living: living, Missing: c.missing[m], GivenUp: c.unheard[m]}
}

func (c *cluster) gossipLoses(machines ...registry.MachineID) {
	c.lock.Lock()
	defer c.lock.Unlock()
	clear(c.unheard)
	for _, m := range machines {
		c.unheard[m] = true
	}
}

func (c *cluster) cut(off bool) {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.cutOff = off
}

func (c *cluster) snapshot(ctx context.Context) (*status.Snapshot, error) {
	c.lock.Lock()
	cutOff := c.cutOff
	c.lock.Unlock()
	if cutOff {
		return nil, registry.ErrNoAnswer
	}
	err := c.cache.Fresh(ctx)
	return c.see(c.cache.View()), err
}

func (c *cluster) must(err error) {
	if c.Helper(); err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) write(all ...registry.Op) {
	for some := range slices.Chunk(all, c.store.OpsMax()) {
		_, err := c.store.Commit(c.Context(), nil, some)
		c.must(err)
	}
}

func (c *cluster) join(m registry.MachineID) *follower {
	f, err := c.follow(c.Context(), m)
	c.must(err)
	return f
}

// pass lets time pass in a bubble, and waits for the rounds that are due.
func pass(d time.Duration) {
	<-time.After(d + 2*feed.RoundPause)
	synctest.Wait()
}

// received returns the table that f is sent now; nil if there is none.
func (c *cluster) received(f *follower) (table *ingress.Table, err error) {
	pass(0)
	select {
	case <-f.wake:
	default:
		return nil, nil
	}
	pieces, err := c.news(f)
	if len(pieces) > 0 {
		c.must(json.Unmarshal(bytes.Join(pieces, nil), &table))
	}
	return table, err
}

// told is received as text.
func (c *cluster) told(f *follower) string {
	switch table, err := c.received(f); {
	case err != nil:
		return err.Error()
	case table == nil:
		return "nothing"
	default:
		return summary(table)
	}
}

func (c *cluster) expect(f *follower, want string) {
	if got := c.told(f); got != want {
		c.Helper()
		c.Errorf("told %q\nwant %q", got, want)
	}
}

// summary has the instances that are not ready in parentheses.
func summary(t *ingress.Table) string {
	var lines []string
	for h := range t.AllHosts {
		for _, r := range h.Routes {
			line := strings.TrimSuffix(string(h.Name), ".test") + r.Path + optionsOf(r)
			if h.Certificate.Name != "" {
				line += fmt.Sprint(" ", h.Certificate)
			}
			if r.Stopped {
				line += " stopped"
			}
			for _, in := range r.Instances {
				format := map[bool]string{true: " %s=%s", false: " (%s=%s)"}[in.Ready]
				line += fmt.Sprintf(format, strings.TrimSuffix(string(in.Unit), ".service"), strings.TrimPrefix(in.Address.String(), "192.0.2"))
			}
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "; ")
}

func put(key string, m registry.Message) registry.Op {
	return registry.Op{Key: key, Value: registry.Encode(m)}
}

func drop(key string) registry.Op { return registry.Op{Delete: registry.Single(key)} }

func machineAt(m registry.MachineID, address string) registry.Op {
	record := &registry.Machine{Hostname: string(m), Address: address}
	return put(registry.MachineKey(m), clusterversion.Current.MarkMachine(record))
}

func alive(m registry.MachineID) registry.Op {
	return put(registry.AliveKey(m), &registry.Alive{Incarnation: "boot"})
}

// app is a unit's copy that is active and healthy on port 80 of its machine.
type app struct {
	name    unit.Name
	machine registry.MachineID
	keys    string // of [X-Cluster]
	set     string
}

func (a app) text() []byte {
	return []byte("[Service]\nExecStart=/bin/app\n[X-Cluster]\nRoutePort=80\n" + a.keys + "\n")
}
func (a app) file() string { return string(unit.HashOf(a.text())) }

func (a app) with(keys string) app {
	a.keys = keys
	return a
}

func (a app) on(m registry.MachineID) app {
	a.machine = m
	return a
}

func (a app) stored() registry.Op {
	return registry.Op{Key: registry.FileKey(unit.Hash(a.file())), Value: a.text()}
}

func (a app) submitted(edits ...func(*registry.Unit)) ops {
	u := &registry.Unit{File: a.file(), Target: registry.Target_LAUNCHED, Set: a.set, Generation: 1}
	for _, edit := range edits {
		edit(u)
	}
	return ops{a.stored(), put(registry.UnitKey(a.name), u)}
}

func (a app) assigned(target registry.Target) registry.Op {
	return put(registry.AssignmentKey(a.machine, a.name), &registry.Assignment{File: a.file(), Target: target})
}

func (a app) reported(edits ...func(*registry.Observed)) registry.Op {
	o := &registry.Observed{Active: "active", Health: "healthy", File: a.file(), Incarnation: "boot", Backend: &registry.Backend{Port: 80}}
	for _, edit := range edits {
		edit(o)
	}
	return put(registry.ObservedKey(a.machine, a.name), o)
}

func (a app) placed() ops  { return ops{a.assigned(registry.Target_LAUNCHED), a.reported()} }
func (a app) running() ops { return append(a.submitted(), a.placed()...) }

func withdrawn(o *registry.Observed) { o.Withdrawn = true }
