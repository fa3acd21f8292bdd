package visibility

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

func viewOf(t *testing.T, records []registry.Op) registry.View {
	ctx, cancel := context.WithCancel(t.Context())
	store := mem.New(mem.Options{})
	if _, err := store.Commit(ctx, nil, records); err != nil {
		t.Fatal(err)
	}
	copied := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	done := make(chan struct{})
	go func() { defer close(done); _ = copied.Run(ctx) }() // its only error is ctx's
	defer func() { cancel(); <-done }()
	if err := copied.Fresh(ctx); err != nil {
		t.Fatal(err)
	}
	return copied.View()
}

func TestDeployerSeesThatItsUnitRunsOnAGrant(t *testing.T) {
	text := []byte("[Container]\nImage=db\n")
	file := unit.HashOf(text)
	d := &registry.Dataset{Volumes: []string{"rows", "theirs"}, Users: []string{"db.service", "other.service"}, Copies: 2, Primary: "m1", Standbys: []string{"m2"},
		Grant: &registry.StandbyGrant{Primary: "m1", Grantors: []string{"m2"}, Open: true, RunsOn: true}}
	records := append(d.Puts("rows"), registry.Op{Key: registry.FileKey(file), Value: text})
	for key, m := range map[string]registry.Message{
		registry.MachineKey("m1"):                  &registry.Machine{Hostname: "m1"},
		registry.UnitKey("db.service"):             &registry.Unit{File: string(file), Target: registry.Target_LAUNCHED, Set: "shop"},
		registry.AssignmentKey("m1", "db.service"): &registry.Assignment{File: string(file), Target: registry.Target_LAUNCHED},
		registry.ObservedKey("m1", "db.service"):   &registry.Observed{File: string(file), Active: "active", Granted: true},
	} {
		records = append(records, registry.Op{Key: key, Value: registry.Encode(m)})
	}
	whole, order := viewOf(t, records), registry.ReplicaOrdersOf("m1")+"rows"
	seen := New(whole, []string{"shop"}).View()
	p := status.New(seen, status.NewFiles(), status.Health{}, time.Now().Add(time.Minute))
	u, _ := unitstatus.Of(p).Get("db.service")
	if s := u.States[0]; !s.OnGrant || s.Active != "active" {
		t.Errorf("its state is %+v", s)
	}
	if got := registry.Lookup[registry.Dataset](seen, order); len(got.GetVolumes()) > 0 || !slices.Equal(got.GetUsers(), []string{"db.service"}) {
		t.Errorf("the deployer sees %v", got)
	}
	if _, shown := New(whole, []string{"blog"}).View().Get(order); shown {
		t.Error("another set's deployer sees the dataset")
	}
}
