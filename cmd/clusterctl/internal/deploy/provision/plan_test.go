package provision

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// serve returns a client of an API without machines, whose registry has these records.
func serve(t *testing.T, records map[string]registry.Message) *api.Client {
	dir, err := os.MkdirTemp("", "provision") // a socket's path must be short
	must(t, err)
	store, log, socket := mem.New(mem.Options{}), slog.New(slog.DiscardHandler), filepath.Join(dir, "s")
	ops := []registry.Op{{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: "test"})}}
	for key, m := range records {
		ops = append(ops, registry.Op{Key: key, Value: registry.Encode(m)})
	}
	_, err = store.Commit(t.Context(), nil, ops)
	must(t, err)
	authority, err := pki.NewAuthority("test", "cluster", time.Now())
	must(t, err)
	served, err := server.New(server.Config{Version: "test", Cluster: "test", Machine: "m1", Log: log})
	must(t, err)
	mirror := registry.NewCache(store, server.CacheRanges(), log)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket, Net: "unix"})
	must(t, err, served.SetControl(&server.Control{Store: store, Cache: mirror, Authority: authority, PeerAuthority: authority}))
	client, err := api.Dial("unix://"+socket, nil)
	must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = mirror.Run(ctx) })
	running.Go(func() { _ = served.ServeUnix(ctx, listener) })
	t.Cleanup(func() { client.Close(); cancel(); running.Wait(); os.RemoveAll(dir) })
	return client
}

func printed(p Plan) string {
	var out strings.Builder
	p.Print(&out)
	return out.String()
}

func TestASecondPlanIsEmpty(t *testing.T) {
	client := serve(t, nil)
	needs := compose.Needs{Networks: []compose.Network{{Unit: "proxy-network.service",
		Text: []byte("[Network]\nDriver=overlay\n")}}}
	for i := range 40 {
		needs.Secrets = append(needs.Secrets, compose.Secret{Name: fmt.Sprint("shop-", i),
			Text: bytes.Repeat([]byte("hidden"), api.SecretMax/6)})
	}
	plan := func() Plan {
		p, err := NewPlan(t.Context(), client, needs, deploy.Set{Name: "shop"}, deploy.Cluster{})
		must(t, err)
		return p
	}
	first := plan()
	if text := printed(plan()); text != printed(first) || strings.Count(text, "\n") != 41 || strings.Contains(text, "hidden") {
		t.Errorf("the plan, made twice:\n%s", text)
	}
	must(t, first.Do(t.Context(), "", io.Discard))
	needs.Networks[0].Text = []byte("[Network]\nDriver=overlay\nInternal=yes\n")
	if second := plan(); second.HasWork() {
		t.Errorf("a second plan has:\n%s", printed(second))
	}
}

func TestUnitsLackAValueThatIsNotStoredYet(t *testing.T) {
	client := serve(t, nil)
	plan := func(value string, old ...string) (Plan, string) {
		cluster := deploy.Cluster{Units: map[unit.Name]api.Unit{"web.service": {Name: "web.service", OldSecrets: old}}}
		p, err := NewPlan(t.Context(), client, compose.Needs{Secrets: []compose.Secret{{Name: "db", Text: []byte(value)}}},
			deploy.Set{Name: "shop"}, cluster)
		must(t, err, p.Do(t.Context(), "", io.Discard))
		return p, fmt.Sprint(cluster.Units["web.service"].OldSecrets)
	}
	plan("good")
	text := []byte("[Container]\nImage=app\nSecret=db\n")
	_, err := client.Apply(t.Context(), api.Apply{Files: map[unit.Hash][]byte{unit.HashOf(text): text}, Changes: []api.Change{{Name: "web.service", File: unit.HashOf(text), Set: "shop"}}})
	must(t, err)
	if _, old := plan("bad", "other"); old != "[db other]" {
		t.Errorf("with a new value, the unit lacks %s", old)
	}
	if p, old := plan("good", "db", "other"); old != "[other]" || !p.HasWork() {
		t.Errorf("with the value that it has, the unit lacks %s; the plan: %q", old, printed(p))
	}
}

func TestOnlyUnknownVolumesAreSeeded(t *testing.T) {
	p := Plan{client: serve(t, map[string]registry.Message{
		registry.MachineKey("dead"):                  version.Current.MarkMachine(&registry.Machine{Hostname: "dead"}),
		registry.VolumeKey("dead", "away"):           &registry.Volume{},
		registry.VolumeKey("dead", ".coming.moving"): &registry.Volume{},
		registry.LossKey("removed"):                  &registry.Loss{Volumes: []*registry.LostVolume{{Name: "lost", Units: []string{"web.service"}}}},
	})}
	text := []byte("[Container]\nImage=app\nVolume=lost:/data\n")
	_, err := p.client.Apply(t.Context(), api.Apply{Files: map[unit.Hash][]byte{unit.HashOf(text): text}, Changes: []api.Change{{Name: "web.service", File: unit.HashOf(text), Target: api.TargetLaunched}}})
	must(t, err)
	dir := t.TempDir()
	seeds := []compose.Seed{{Volume: "no-directory", Dir: filepath.Join(dir, "missing")}}
	for _, name := range []string{"away", "moving", "lost", "new", "new"} {
		seeds = append(seeds, compose.Seed{Volume: name, Dir: dir})
	}
	if due, err := p.dueSeeds(t.Context(), seeds); err != nil || len(due) != 1 || due[0].Volume != "new" {
		t.Errorf("got %v, %v", due, err)
	}
	if _, err := p.dueSeeds(t.Context(), []compose.Seed{{Volume: "new", Dir: dir, Only: "missing"}}); err == nil {
		t.Error("a file that can't be read is no error")
	}
}

func TestUnitsThatShareASeedAreSimulatedTogether(t *testing.T) {
	var steps deploy.Plan
	for _, pair := range []string{"a data", "b data", "c other"} {
		name, volume, _ := strings.Cut(pair, " ")
		steps = append(steps, deploy.Step{File: deploy.NewFile(unit.Name(name+".service"), "", []byte("[Container]\nImage=app\nVolume="+volume+":/data\n"))})
	}
	scenario, users := scenarioOf([]placedSeed{{Seed: compose.Seed{Volume: "data"}}}, steps)
	if len(scenario.Add) != 2 || !bytes.Contains(scenario.Files[scenario.Add[1].File], []byte("Requires=a.service")) {
		t.Fatalf("got %q", scenario.Files)
	}
	cluster := deploy.Cluster{Units: map[unit.Name]api.Unit{"a.service": {States: []api.UnitState{{Machine: "m1"}}}}}
	to := func(machines ...registry.MachineID) []api.Move { return []api.Move{{Unit: "b.service", To: machines}} }
	for name, tt := range map[string]struct {
		prospect api.Prospect
		want     registry.MachineID
	}{
		"one stays, and the other joins it": {api.Prospect{Moves: to("m1")}, "m1"},
		"one is global":                     {api.Prospect{Moves: to("m1", "m2")}, ""},
		"one fits nowhere":                  {api.Prospect{Pending: []api.WouldDefer{{Unit: "b.service"}}}, ""},
	} {
		if got, err := machineOf(users["data"], tt.prospect, cluster); got != tt.want || (err == nil) != (got != "") {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
