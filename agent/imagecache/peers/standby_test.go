package peers

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

func TestStandbyPullsAndHoldsItsImages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, present := giver(t, nil)
		calls := make(chan string, 100)
		x.Machine, x.Cluster = "m1", "c1"
		x.Tool = func(_ context.Context, _ io.Reader, _ io.Writer, args ...string) error {
			if calls <- strings.Join(args, " "); args[0] == "pull" {
				return errors.New("denied")
			}
			return nil
		}
		store := mem.New(mem.Options{})
		k := &fetcher{Exchange: x, store: store, done: make(chan result), own: registry.NewCache(store, []registry.Range{registry.Prefix(registry.ImagesOf("m1"))}, x.Log)}
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { k.run(t.Context()) })
		step := func(op registry.Op, want string) {
			t.Helper()
			_, err := store.Commit(t.Context(), nil, []registry.Op{op})
			synctest.Wait()
			got := ""
			for len(calls) > 0 {
				got += <-calls
			}
			if err != nil || got != want {
				t.Fatalf("got %q, %v; want %q", got, err, want)
			}
		}
		order := func(id, image string, never bool) registry.Op {
			return registry.Op{Key: registry.StandbyImagesOf("m1") + id, Value: registry.Encode(&registry.ImageOrder{Image: image, NeverPull: never})}
		}
		step(registry.Op{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: "c1", Epoch: 1})}, "")
		step(order("present", present, false), "for-clusterd keep cluster-present="+present)
		step(order("missing", "db:1", false), "pull --quiet -- db:1")
		step(order("local", "own:1", true), "")
		for id, want := range map[string]string{"present": "sha256:", "missing": "denied", "local": "its unit never pulls"} {
			if r := registry.Lookup[registry.ImageReport](k.own.View(), registry.ImageReportsOf("m1")+id); !strings.HasPrefix(r.GetDigest()+r.GetProblem(), want) {
				t.Errorf("%s: %v", id, r)
			}
		}
		step(registry.Op{Delete: registry.Prefix(registry.StandbyImagesOf("m1"))}, "for-clusterd keep") // and nothing is removed
	})
}
