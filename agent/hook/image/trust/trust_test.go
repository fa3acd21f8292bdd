package trust

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

func newHook(dir string) *Hook {
	h := New("ours", "nsrun", slog.New(slog.DiscardHandler))
	h.file, h.public = filepath.Join(dir, "file"), filepath.Join(dir, "public")
	return h
}

// follow lets h follow a registry with these records, until the test ends. Nil: no such record.
func follow(t *testing.T, h *Hook, cluster *registry.Cluster, rules []byte) {
	store := mem.New(mem.Options{})
	ops := []registry.Op{{Key: "other", Value: []byte("x")}}
	if cluster != nil {
		ops = append(ops, registry.Op{Key: registry.ClusterKey, Value: registry.Encode(cluster)})
	}
	if rules != nil {
		ops = append(ops, registry.Op{Key: registry.ImageTrustKey, Value: rules})
	}
	if _, err := store.Commit(t.Context(), nil, ops); err != nil {
		t.Fatal(err)
	}
	copied := registry.NewCache(store, []registry.Range{registry.Prefix(registry.ClusterPrefix)}, h.log)
	task := h.Follow(copied, nil)
	var running sync.WaitGroup
	running.Go(func() { task(t.Context()) })
	running.Go(func() { _ = copied.Run(t.Context()) })
	t.Cleanup(running.Wait)
	synctest.Wait()
}

func record(pattern string) []byte {
	return registry.Encode(&registry.ImageTrust{Rules: []*registry.TrustRule{{Pattern: pattern}}})
}

func TestWhichRulesAMachineKeeps(t *testing.T) {
	at := func(id string, epoch uint64) *registry.Cluster { return &registry.Cluster{Id: id, Epoch: epoch} }
	none := registry.Encode(&registry.ImageTrust{})
	for _, c := range []struct {
		name    string
		had     string // the cluster whose rule "old" the machine has, at epoch 2
		cluster *registry.Cluster
		rules   []byte
		want    run.ImagePattern
	}{
		{"a change replaces them", "ours", at("ours", 2), record("new"), "new"},
		{"untrust removes them", "ours", at("ours", 2), none, ""},
		{"an empty registry doesn't", "ours", nil, nil, "old"},
		{"nor another cluster's", "ours", at("theirs", 2), none, "old"},
		{"nor an older epoch", "ours", at("ours", 1), none, "old"},
		{"nor a lost record", "ours", at("ours", 2), nil, "old"},
		{"nor an unreadable one", "ours", at("ours", 2), []byte("\xff"), "old"},
		{"nor a restore", "ours", at("ours", 3), nil, "old"},
		{"a former cluster's go", "former", at("ours", 1), nil, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHook(t.TempDir())
				err := h.write(image.ClusterTrust{Cluster: c.had, Epoch: 2, Rules: []run.TrustRule{{Pattern: "old"}}})
				if err := errors.Join(err, os.Remove(h.public)); err != nil { // as at a reboot
					t.Fatal(err)
				}
				follow(t, h, c.cluster, c.rules)
				for _, file := range []string{h.file, h.public} {
					got, err := image.ReadClusterTrust(file)
					if rules := append(got.Rules, run.TrustRule{}); err != nil || rules[0].Pattern != c.want {
						t.Errorf("%s has %v, %v; want %q", file, got, err, c.want)
					}
				}
			})
		})
	}
}

func TestAfterARebootAllUsersGetTheRulesWithoutTheRegistry(t *testing.T) {
	h := newHook(t.TempDir())
	if err := os.WriteFile(h.file, []byte(`{"rules":[{"pattern":"old"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	h.Follow(registry.NewCache(nil, nil, h.log), nil)(ctx)
	if got, err := image.ReadClusterTrust(h.public); len(got.Rules) != 1 {
		t.Errorf("the public copy has %v, %v", got, err)
	}
}

func TestAContainerWaitsForTheRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "missing")
		h, u := newHook(dir), hook.Unit{Name: "web.service"}
		var err error
		if u.File, err = unit.Parse("web.service", []byte("[Service]\nExecStart=/usr/bin/docker run app\n")); err != nil {
			t.Fatal(err)
		}
		mayStart := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			steps := h.Needs(u).Steps
			return len(steps) == 0 || h.Do(ctx, steps[0], u) == nil
		}
		if mayStart() {
			t.Error("it may start before the registry is read")
		}
		follow(t, h, &registry.Cluster{Id: "ours", Epoch: 1}, record("new"))
		if mayStart() {
			t.Error("it may start though the rules can't be written")
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if !mayStart() {
			t.Error("it may not start")
		}
		if got, err := image.ReadClusterTrust(h.file); len(got.Rules) != 1 {
			t.Errorf("the file has %v, %v", got, err)
		}
	})
}
