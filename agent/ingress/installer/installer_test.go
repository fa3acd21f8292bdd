package installer

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/store/mem"
)

// machine records what its installers do.
type machine struct {
	*testing.T
	store   registry.Store
	cluster string
	file    string
	stop    func()

	mu    sync.Mutex
	did   []string
	taken bool // a port
	log   strings.Builder
}

func (m *machine) do(what string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.taken {
		return errors.New("port 80 is taken")
	}
	m.did = append(m.did, what)
	return nil
}

// boot starts the next clusterd, with or without a registry.
func (m *machine) boot(connected bool) {
	m.stop()
	log := slog.New(slog.NewTextHandler(&m.log, nil))
	i := New(Config{
		Cluster: m.cluster, Machine: "m1", File: m.file, State: m.file + ".state", Log: log,
		Install: func(ports registry.IngressPorts) error {
			if ports.IsLocal() {
				return m.do("local")
			}
			return m.do("install")
		},
		Remove: func() error { return m.do("remove") },
		Restore: func(ctx context.Context, saved ingress.SavedChange) error {
			if err := m.do("hand-back"); err != nil {
				return err
			}
			_, err := m.store.Commit(ctx, nil, []registry.Op{{Key: registry.IngressKey, Value: registry.Encode(&registry.Ingress{})}, {Key: registry.IngressChangeKey, Value: saved.Record}})
			return err
		},
		Relay: func(ctx context.Context) error { <-ctx.Done(); return nil },
	})
	ctx, cancel := context.WithCancel(m.Context())
	var tasks sync.WaitGroup
	m.stop = func() { cancel(); tasks.Wait() }
	tasks.Go(func() { i.Run(ctx) })
	if connected {
		synctest.Wait() // it has acted on its file by then
		cluster := registry.NewCache(m.store, []registry.Range{registry.Prefix(registry.ClusterPrefix)}, log)
		follow := i.Follow(cluster, m.store)
		tasks.Go(func() { follow(ctx) })
		tasks.Go(func() { _ = cluster.Run(ctx) }) // its error is the context's
	}
}

// put writes a record; nil deletes it.
func (m *machine) put(key string, record registry.Message) {
	op := registry.Op{Delete: registry.Single(key)}
	if record != nil {
		op = registry.Op{Key: key, Value: registry.Encode(record)}
	}
	if _, err := m.store.Commit(m.Context(), nil, []registry.Op{op}); err != nil {
		m.Fatal(err)
	}
}

func (m *machine) step(name string) {
	switch name {
	case "enable":
		m.put(registry.IngressKey, &registry.Ingress{})
	case "local":
		m.put(registry.IngressKey, &registry.Ingress{LocalPorts: []uint32{7080, 7443}})
	case "sealed":
		m.put(registry.IngressChangeKey, &registry.IngressChange{Epoch: 5, Sealed: []byte("settings")})
	case "disabled-since":
		m.put(registry.IngressChangeKey, &registry.IngressChange{Epoch: 6})
	case "elsewhere":
		m.put(registry.IngressKey, &registry.Ingress{MachineIds: []string{"m2"}})
	case "on-edges":
		m.put(registry.IngressKey, &registry.Ingress{Metadata: "role=edge"})
	case "disable":
		m.put(registry.IngressKey, nil)
	case "edge", "core":
		m.put(registry.SettingsKey("m1"), &registry.Settings{Metadata: map[string]string{"role": name}})
	case "unregistered":
		m.put(registry.MachineKey("m1"), nil)
	case "wiped":
		m.put(registry.ClusterKey, nil)
	case "foreign":
		m.put(registry.ClusterKey, &registry.Cluster{Id: "other", Epoch: 5})
	case "older":
		m.put(registry.ClusterKey, &registry.Cluster{Id: "ours", Epoch: 4})
	case "restored": // from a backup without the ingress
		m.stop()
		m.put(registry.IngressKey, nil)
		m.put(registry.IngressChangeKey, nil)
		m.put(registry.ClusterKey, &registry.Cluster{Id: "ours", Epoch: 6})
		m.boot(true)
	case "fresh", "fresh-without-table": // only the proxy's state is left
		m.stop()
		err := errors.Join(os.Remove(m.file), os.Mkdir(m.file+".state", 0o700))
		if err == nil && name == "fresh" {
			err = os.WriteFile(filepath.Join(m.file+".state", ingress.TableFile), []byte(`{"epoch":5}`), 0o600)
		}
		if err != nil {
			m.Fatal(err)
		}
	case "rejoined":
		m.cluster = "other"
		m.boot(false)
	case "boot", "boot-alone":
		m.boot(name == "boot")
	case "taken", "freed":
		m.mu.Lock()
		m.taken = name == "taken"
		m.mu.Unlock()
	default:
		m.Fatalf("no step %q", name)
	}
	<-time.After(time.Minute)
	synctest.Wait()
}

func TestInstaller(t *testing.T) {
	for _, c := range []struct {
		steps, want string
		warnings    int
	}{
		{"boot elsewhere disable boot-alone", "", 0},
		{"enable enable disable boot-alone", "install remove", 0},
		{"enable elsewhere enable", "install remove install", 0},
		{"enable boot-alone", "install install", 0},
		{"enable boot-alone disable boot", "install install install remove", 0},
		{"enable local local enable", "install local install", 0},
		{"enable local boot-alone", "install local local", 0},
		{"on-edges edge core", "install remove", 0},
		{"edge enable on-edges unregistered core", "install", 0},
		{"enable wiped disable", "install", 0},
		{"enable foreign disable", "install", 0},
		{"enable older disable", "install", 0},
		{"enable restored", "install install", 1},
		{"enable restored elsewhere", "install install remove", 1},
		{"enable restored enable disable", "install install remove", 1},
		{"enable restored disabled-since", "install install remove", 1},
		{"enable sealed boot", "install install", 0},
		{"enable sealed restored", "install install hand-back", 0},
		{"enable sealed restored disable", "install install hand-back remove", 0},
		{"enable rejoined", "install remove", 0},
		{"enable fresh elsewhere boot", "install remove", 0},
		{"enable fresh disable boot enable", "install remove install", 0},
		{"enable fresh disable taken boot freed", "install remove", 1},
		{"enable fresh disable boot-alone", "install", 0},
		{"enable fresh boot", "install install", 0},
		{"enable fresh boot disable", "install install remove", 0},
		{"enable fresh restored", "install", 0},
		{"enable fresh restored enable", "install install", 0},
		{"enable fresh restored elsewhere", "install remove", 0},
		{"enable fresh-without-table restored", "install remove", 0},
		{"taken enable freed", "install", 1},
	} {
		t.Run(c.steps, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &machine{T: t, store: mem.New(mem.Options{}), cluster: "ours", file: filepath.Join(t.TempDir(), "ingress.json"), stop: func() {}}
				m.put(registry.ClusterKey, &registry.Cluster{Id: "ours", Epoch: 5})
				m.put(registry.MachineKey("m1"), &registry.Machine{Hostname: "m1"})
				for step := range strings.FieldsSeq("boot " + c.steps) {
					m.step(step)
				}
				m.stop()
				if got := strings.Join(m.did, " "); got != c.want || strings.Count(m.log.String(), "level=WARN") != c.warnings {
					t.Errorf("got %q, want %q with %d warnings:\n%s", got, c.want, c.warnings, &m.log)
				}
			})
		})
	}
}
