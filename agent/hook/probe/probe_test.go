package probe

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

var quiet = slog.New(slog.DiscardHandler)

// tree makes a directory with files; a name that ends in a slash is a directory.
func tree(t *testing.T, files map[string]string) string {
	root := t.TempDir()
	for name, text := range files {
		dir, file := filepath.Split(name)
		err := os.MkdirAll(filepath.Join(root, dir), 0o755)
		if err == nil && file != "" {
			err = os.WriteFile(filepath.Join(root, name), []byte(text), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestAtPath(t *testing.T) {
	root := tree(t, map[string]string{"full/file": "", "empty/": "", "disk/lost+found/": ""})
	for name, want := range map[string]string{"full": "PRESENT", "full/file": "PRESENT", "empty": "EMPTY", "disk": "EMPTY", "none": "ABSENT", "full/file/x": "ABSENT"} {
		if got := atPath(filepath.Join(root, name), true); got.String() != "FINDING_"+want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}

func TestFindsDevicesOutsideTheSandbox(t *testing.T) {
	root := tree(t, map[string]string{
		"dev/null": "", "dev/stick": "", "tmp/sockets/": "", "cdi/broken.json": "{",
		"cdi/gpu.yaml": "cdiVersion: 0.5.0\nkind: example.com/gpu\ndevices:\n- name: all\n  containerEdits:\n    env: [A=b]\n",
	})
	f := NewFinder(root, []string{filepath.Join(root, "cdi"), filepath.Join(root, "none")}, quiet)
	got := fmt.Sprint(f.Find([]string{"/dev/stick", "/dev/zero", "/tmp/sockets", "example.com/gpu=all", "example.com/gpu=1"}))
	if want := "map[/dev/stick:FINDING_PRESENT /tmp/sockets:FINDING_PRESENT example.com/gpu=all:FINDING_PRESENT]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFindsProgramsByName(t *testing.T) {
	got := fmt.Sprint(NewFinder("", nil, quiet).Find([]string{"sh", "no-such-program"}))
	if want := "map[sh:FINDING_PRESENT]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAnswersProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, source, finder := mem.New(mem.Options{}), NewSource(), NewFinder("", nil, quiet)
		var plugged, hanging, looks atomic.Int32
		server := make(chan struct{})
		finder.atPath = func(path string, _ bool) registry.Finding {
			if looks.Add(1); path == "/nfs" {
				hanging.Add(1)
				<-server
			}
			return registry.Finding(plugged.Load())
		}
		cluster := registry.NewCache(store, []registry.Range{registry.Prefix(registry.ClusterPrefix)}, quiet)
		source.Follow(cluster)
		h := New(hook.Env{Store: store, Machine: "m1", Log: quiet, Epoch: func() uint64 { return 1 }}, source, finder)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = cluster.Run(ctx) })
		running.Go(func() { h.Run(ctx) })
		defer running.Wait()
		defer cancel()
		defer close(server)
		after := func(want string, ops ...registry.Op) (modified registry.Revision) {
			t.Helper()
			if len(ops) > 0 {
				if _, err := store.Commit(ctx, nil, ops); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(4 * checkEvery)
			got := "no record"
			if s, _ := store.Range(ctx, registry.Single(registry.FindingsKey("m1"))); len(s.Records) > 0 {
				f, _ := registry.Decode[registry.Findings](s.Records[0])
				got, modified = fmt.Sprint(f.Subjects), s.Records[0].Modified
			}
			if got != want {
				t.Fatalf("got %s, want %s", got, want)
			}
			return modified
		}
		ask := func(subject string) registry.Op {
			return registry.Op{Key: registry.ProbeKey(subject), Value: registry.Encode(&registry.Probe{})}
		}
		after("no record")
		if first := after("map[]", ask("/dev/x")); after("map[]") != first {
			t.Error("the same findings were written again")
		}
		plugged.Store(int32(registry.FindingPresent))
		const both = "map[/dev/x:FINDING_PRESENT /nfs:FINDING_UNKNOWN]"
		if after(both, ask("/nfs")); hanging.Load() != 1 {
			t.Errorf("%d calls hang, want 1", hanging.Load())
		}
		forget := registry.Op{Delete: registry.Prefix(registry.FindingsPrefix)}
		after("no record", forget)
		h.ReportAgain()
		after(both)
		after("no record", forget, registry.Op{Delete: registry.Prefix(registry.ProbesPrefix)})
		before := looks.Load()
		if after("no record"); looks.Load() != before {
			t.Error("it keeps looking without probes")
		}
	})
}
