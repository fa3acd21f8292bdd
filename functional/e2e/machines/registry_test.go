package machines

import (
	"context"
	"strings"
	"testing"

	"go.etcd.io/etcd/client/v3"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/lab"
)

// remove deletes everything under a prefix.
func remove(ctx context.Context, c *cluster.Cluster, kv clientv3.KV, prefix string) {
	c.Helper()
	r, err := kv.Delete(ctx, controlplane.Keys+prefix, clientv3.WithPrefix())
	if err != nil || r.Deleted == 0 {
		c.Fatalf("delete %s*: %v, %v; want some keys deleted", prefix, r, err)
	}
}

// TestSpoiledRegistry empties, restores and garbles the registry. Nothing
// that runs stops, whatever is restarted.
func TestSpoiledRegistry(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "c03", Machines: 2})
	where := cluster.SomeUnits(c)
	c.Must("m1", "sh", "-c", "systemctl stop clusterd && cp -a /var/lib/clusterd/etcd /var/lib/clusterd/etcd.kept && systemctl start clusterd")
	c.AwaitAlive()
	picture := cluster.Summary(c.Units())
	run := func(name string, do func(c *cluster.Cluster)) {
		t.Run(name, func(t *testing.T) {
			c := cluster.New(t, c.Lab)
			c.KeepsUnits(name, where, func() { do(c) })
		})
	}
	run("emptied", func(c *cluster.Cluster) {
		controlplane.EditRegistry(c, func(ctx context.Context, kv clientv3.KV) { remove(ctx, c, kv, "") })
		before := c.Identities(where)
		knows := func() {
			if p := c.Show("m1", "clusterd.service", "StatusText"); !strings.Contains(p["StatusText"], "the cluster store has no cluster record") {
				c.Errorf("clusterd doesn't say that its registry is empty: %v", p)
			}
		}
		c.Steadily("units stay", cluster.LeaseTime, knows, func() (string, bool) {
			now := c.Identities(where)
			return now, now == before
		})
	})
	run("restored", func(c *cluster.Cluster) {
		c.Must("m1", "sh", "-c", "systemctl stop clusterd; cd /var/lib/clusterd && rm -rf etcd && cp -a etcd.kept etcd")
		c.Everywhere("systemctl", "restart", "clusterd")
		c.AwaitAlive()
		c.Eventually("list-units is as it was", cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(c.Units())
			return seen, seen == picture
		})
	})
	run("one record, one assignment and one file are garbage", func(c *cluster.Cluster) {
		garble(c, where)
		c.AwaitAlive()
		c.Eventually("the broken record is named", cluster.Soon, func() (string, bool) {
			r := c.Try("list-units")
			return r.String(), strings.Contains(r.Stderr, "some-0.service")
		})
		before := c.Identities(where)
		c.Steadily("units stay", cluster.LeaseTime, c.PlacesAUnit, func() (string, bool) {
			now := c.Identities(where)
			return now, now == before
		})
	})
	run("units, files and assignments are gone: running units are unclaimed", func(c *cluster.Cluster) {
		controlplane.EditRegistry(c, func(ctx context.Context, kv clientv3.KV) {
			for _, prefix := range []string{"units/", "files/", "assignments/", "observed/"} {
				remove(ctx, c, kv, prefix)
			}
		})
		c.AwaitAlive()
		c.Eventually("all are shown as unclaimed", cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(c.Units())
			return seen, strings.Count(seen, "active/running unclaimed") == len(where)
		})
	})
	run("submitted again, they are taken over where they run", func(c *cluster.Cluster) {
		cluster.SomeUnits(c)
		c.Eventually("list-units is as it was", cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(c.Units())
			return seen, seen == picture
		})
	})
}

// garble replaces one unit's record, another's assignment and the container's
// file by garbage.
func garble(c *cluster.Cluster, where map[string]cluster.UnitState) {
	c.Helper()
	garbage := "\xff\xff\xffgarbage"
	controlplane.EditRegistry(c, func(ctx context.Context, kv clientv3.KV) {
		for _, key := range []string{"units/some-0.service", "assignments/" + where["some-1.service"].Machine +
			"/some-1.service"} {
			if _, err := kv.Put(ctx, controlplane.Keys+key, garbage); err != nil {
				c.Fatal(err)
			}
		}
		files, err := kv.Get(ctx, controlplane.Keys+"files/", clientv3.WithPrefix())
		if err != nil || len(files.Kvs) == 0 {
			c.Fatalf("read files: %v", err)
		}
		for _, f := range files.Kvs {
			if strings.Contains(string(f.Value), "Hello World") {
				if _, err := kv.Put(ctx, string(f.Key), garbage); err != nil {
					c.Fatal(err)
				}
			}
		}
	})
}
