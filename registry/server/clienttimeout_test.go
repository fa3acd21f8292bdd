package server

import (
	"context"
	"log/slog"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
)

func TestReadsOutlastAStall(t *testing.T) {
	const s = time.Second
	for _, row := range []struct {
		name           string
		timeout, stall time.Duration
		want           time.Duration // for two reads
		stale          bool
	}{
		{"a stall", 0, 8 * s, 8 * s, false},
		{"an outage delays only the first read", 0, time.Hour, 12 * s, true},
		{"a long timeout", 5 * time.Minute, 100 * s, 100 * s, false},
		{"a timeout that ends", 25 * s, time.Hour, 27 * s, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := mem.New(mem.Options{})
			_, err := store.Commit(t.Context(), nil, []registry.Op{{Key: registry.ClusterKey, Value: []byte("x")}})
			must(t, err)
			c := &Control{now: time.Now, Cache: registry.NewCache(store, CacheRanges(), slog.New(slog.DiscardHandler))}
			go c.Cache.Run(t.Context())
			synctest.Wait()
			<-time.After(time.Hour) // an idle cluster is not in an outage
			store.Cut()
			defer time.AfterFunc(row.stall, store.Heal).Stop()
			begun := time.Now()
			ctx := api.WithPatience(t.Context(), begun.Add(row.timeout))
			for range 2 {
				if p := readThroughClient(ctx, t, c); (p.Stale > 0) != row.stale {
					t.Errorf("%s: the answer is %v old", row.name, p.Stale)
				}
			}
			if took := time.Since(begun).Round(s); took != row.want {
				t.Errorf("%s: took %v, want %v", row.name, took, row.want)
			}
		})
	}
}

func readThroughClient(ctx context.Context, t *testing.T, c *Control) (p *status.Snapshot) {
	s, err := bareServer()
	must(t, err)
	client := api.Within("test", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p, err = c.Recent(withClientTimeout(&api.Spec{}, r).Context())
		if err != nil {
			s.fail(w, r, err)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	must(t, api.UnitsCall.Send(ctx, client, api.None{}))
	return p
}
