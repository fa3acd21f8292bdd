package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

func TestSilentServiceVouchesForNoStandby(t *testing.T) {
	for name, tt := range map[string]struct {
		ends       bool
		broken     string
		wantInSync int
	}{
		"it hangs":                     {},
		"it ends":                      {ends: true},
		"a broken pool gets no writes": {ends: true, broken: "bad", wantInSync: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := mem.New(mem.Options{})
			h := New(hook.Env{Store: store, Machine: "m1", Epoch: func() uint64 { return 1 }}, "", "", nil, func() {})
			h.orders["db"] = &registry.Dataset{Primary: "m1", Standbys: []string{"m2"}, MaxLossMs: 60_000}
			go h.writeReports(t.Context())
			report := func() {
				r := replica.Report{Record: registry.Encode(&registry.DatasetReplica{InSync: []string{"m2"}, Broken: tt.broken})}
				r.InSyncUntil = time.Now().Add(time.Minute)
				h.takeReports(replica.Reports{"db": r})
				synctest.Wait()
			}
			after := func(d time.Duration, want int) {
				t.Helper()
				<-time.After(d)
				found, err := store.Range(t.Context(), registry.Single(registry.ReplicaReportsOf("m1")+"db"))
				if err != nil {
					t.Fatal(err)
				}
				if r, _ := registry.Decode[registry.DatasetReplica](found.Records[0]); len(r.GetInSync()) != want {
					t.Errorf("%s: the registry has %v", name, r)
				}
			}
			if report(); tt.ends {
				h.takeReports(nil)
			}
			after(59*time.Second, 1)
			after(2*time.Second, tt.wantInSync)
			report()
			after(time.Second, 1)
		})
	}
}
