package peers

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

// A machine that has just joined is told to keep many images.
func TestNewImageOvertakesABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, _ := giver(t, nil)
		pulls := make(chan string, 100)
		x.Machine = "m1"
		x.Tool = func(ctx context.Context, _ io.Reader, _ io.Writer, args ...string) error {
			name, _, _ := strings.Cut(args[len(args)-1], "@")
			pulls <- name
			<-ctx.Done()
			return ctx.Err()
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
			for len(pulls) > 0 {
				got += <-pulls
			}
			if err != nil || got != want {
				t.Fatalf("it begins to pull %q, %v; want %q", got, err, want)
			}
		}
		order := func(name string, age time.Duration) registry.Op {
			o := &registry.ImageOrder{Image: name + "@sha256:" + strings.Repeat("a", 64), AddedUnixMs: time.Now().Add(-age).UnixMilli()}
			return registry.Op{Key: registry.ImageOrdersOf("m1") + name, Value: registry.Encode(o)}
		}
		step(order("a", 3*time.Hour), "a")
		step(order("b", 2*time.Hour), "b")
		step(order("c", time.Hour), "")
		step(order("new", 2*time.Second), "new")
		step(order("newer", time.Second), "")
		step(order("newest", 0), "")
		step(registry.Op{Delete: registry.Single(registry.ImageOrdersOf("m1") + "new")}, "newest")
	})
}
