package names

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

// cluster is a registry whose changes a directory gets, with a follower of one name.
type cluster struct {
	*testing.T
	*Directory
	store *mem.Store
	cache *registry.Cache
}

func following(t *testing.T, name string) cluster {
	c := cluster{T: t, Directory: NewDirectory(), store: mem.New(mem.Options{})}
	c.cache = registry.NewCache(c.store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	c.cache.Subscribe(func(news registry.Changes) { c.Update(news, c.cache.View()) })
	go func() { _ = c.cache.Run(t.Context()) }()
	synctest.Wait()
	c.follow(newFollower(), []string{name}, func() *status.Snapshot {
		return status.New(c.cache.View(), status.NewFiles(), status.Health{}, time.Now())
	})
	return c
}

func (c cluster) write(ops ...registry.Op) {
	if _, err := c.store.Commit(c.Context(), nil, ops); err != nil {
		c.Fatal(err)
	}
	synctest.Wait()
}

func (c cluster) submit(name unit.Name, text string) {
	hash := unit.HashOf([]byte(text))
	c.write(registry.Op{Key: registry.FileKey(hash), Value: []byte(text)},
		registry.Op{Key: registry.UnitKey(name), Value: registry.Encode(&registry.Unit{File: string(hash), Target: registry.Target_LAUNCHED})})
}

func (c cluster) run(m registry.MachineID, name unit.Name) {
	c.write(registry.Op{Key: registry.AssignmentKey(m, name), Value: registry.Encode(&registry.Assignment{Generation: 1})},
		registry.Op{Key: registry.ObservedKey(m, name), Value: registry.Encode(&registry.Observed{Generation: 1})})
	if c.machines[m] == nil {
		c.Fatalf("machine %s is not watched", m)
	}
}

func (c cluster) remove(keys ...string) {
	for _, key := range keys {
		c.write(registry.Op{Delete: registry.Single(key)})
	}
}

func TestDirectoryForgetsMachinesThatAUnitLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := following(t, "api")
		c.submit("api.service", "[Container]\nImage=api\n")
		for _, m := range []registry.MachineID{"a", "b", "a"} {
			c.run(m, "api.service")
			c.remove(registry.AssignmentKey(m, "api.service"), registry.ObservedKey(m, "api.service"))
		}
		if left := c.locations.on("api.service"); len(left) > 0 {
			t.Errorf("it is still looked for on %v", left)
		}
	})
}

func TestDirectoryForgetsANameThatWasGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := following(t, "db")
		c.submit("postgres.service", "[Service]\nExecStart=/bin/postgres\n[X-Cluster]\nName=db\n")
		c.run("a", "postgres.service")
		if c.remove(registry.UnitKey("postgres.service")); len(c.machines) > 0 {
			t.Errorf("%d machines are still watched", len(c.machines))
		}
	})
}

func TestDirectoryForgetsAnInstanceThatIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := following(t, "api")
		c.submit("api@1.service", "[Container]\nImage=api\n")
		c.run("a", "api@1.service")
		c.remove(registry.UnitKey("api@1.service"), registry.AssignmentKey("a", "api@1.service"), registry.ObservedKey("a", "api@1.service"))
		if units := c.names["api"].units; len(units)+len(c.machines) > 0 {
			t.Errorf("still tracked: %v on %d machines", units, len(c.machines))
		}
	})
}
