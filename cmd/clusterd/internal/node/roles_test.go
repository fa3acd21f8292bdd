package node

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

func TestOldLeasesAreDistrustedUntilEtcdHasBeenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := mem.New(mem.Options{})
		store.Cut()
		copied := registry.NewCache(store, server.CacheRanges(), slog.New(slog.DiscardHandler))
		meeting := untilReadFor(copied, meetLimit)
		go func() { _ = copied.Run(t.Context()) }()
		backoff.Sleep(t.Context(), time.Minute)
		store.Heal()
		<-copied.Changed()
		if backoff.Sleep(t.Context(), meetLimit-time.Second); !meeting() {
			t.Error("the time without etcd was counted")
		}
		if backoff.Sleep(t.Context(), 2*time.Second); meeting() {
			t.Error("they are distrusted for longer than the limit")
		}
	})
}

// The status line shows a problem while nothing is decided, or while an outside
// etcd no longer serves this machine.
func TestStatus(t *testing.T) {
	c, other := newControl(t)
	copied := registry.NewCache(c.store, server.CacheRanges(), c.log)
	e, err := c.newEngine(copied)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = copied.Run(ctx) })
	running.Go(func() { _ = e.Run(ctx) })
	defer running.Wait()
	defer cancel()
	shows := func(want string) {
		t.Helper()
		want = "control machine of cluster test; " + want
		for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
			got := c.status(e)
			if strings.HasPrefix(got, want) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("it is %q, want %q", got, want)
			}
		}
	}
	shows("the engine is paused: the cluster store has no cluster record")
	_, err = c.store.Commit(ctx, nil, []registry.Op{{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: "test", Epoch: 1})}})
	must(t, err)
	shows("its engine leads")

	conn, err := etcd.Dial(other.id.Gates, other.id.Credentials.ClientTLS(pki.Control))
	must(t, err)
	defer conn.Close()
	c.store = etcd.NewStore(conn, "/others/")
	c.probeOutside(ctx)
	shows("units stay as they are, nothing can be changed: read cluster/id: refused: ")

	var told bytes.Buffer
	refused := &controller{daemon: &daemon{log: slog.New(slog.NewTextHandler(&told, nil))}}
	for _, refused.store = range []*etcd.Store{c.store, c.store, etcd.NewStore(conn, "/clusterd/"), etcd.NewStore(conn, "/clusterd/")} {
		refused.probeOutside(ctx)
	}
	if got := told.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "doesn't serve") || !strings.Contains(got, "serves this machine again") {
		t.Errorf("refused twice, then served twice: logged\n%s", got)
	}
}
