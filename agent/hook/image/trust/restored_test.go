package trust

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit/run"
)

// rulesAt reads words of the form PATTERN=IDENTITY.
func rulesAt(changed int64, words string) *registry.ImageTrust {
	t := &registry.ImageTrust{ChangedUnixMs: changed}
	for word := range strings.FieldsSeq(words) {
		pattern, identity, _ := strings.Cut(word, "=")
		t.Rules = append(t.Rules, &registry.TrustRule{Pattern: pattern, Identity: identity, IdentityIsPattern: strings.Contains(identity, "*"),
			Issuer: "issuer", TrustedRoot: []byte("root"), PublicKey: []byte("key")})
	}
	return t
}

func wantRules(t *testing.T, where string, got []run.TrustRule, want string) {
	t.Helper()
	same := func(a, b run.TrustRule) bool { return a.Pattern == b.Pattern && a.Signer.ID() == b.Signer.ID() }
	if !slices.EqualFunc(got, rulesAt(0, want).List(), same) {
		t.Errorf("%s has %v, want %q", where, got, want)
	}
}

// restoredMachine is a machine of epoch 1 that follows a registry of epoch 2.
type restoredMachine struct {
	*Hook
	t        *testing.T
	registry *mem.Store
	copied   *registry.Cache
	reported string
}

func restore(t *testing.T, had, backup *registry.ImageTrust, control bool) *restoredMachine {
	m := &restoredMachine{Hook: newHook(t.TempDir()), t: t, registry: mem.New(mem.Options{})}
	m.OnKept = func() { m.reported = m.Kept() }
	if err := m.write(image.ClusterTrust{Cluster: "ours", Epoch: 1, Rules: had.List(), Changed: had.ChangedUnixMs}); err != nil {
		t.Fatal(err)
	}
	if backup != nil {
		m.put(registry.ImageTrustKey, backup)
	}
	m.put(registry.ClusterKey, &registry.Cluster{Id: "ours", Epoch: 2})
	m.copied = registry.NewCache(m.registry, []registry.Range{registry.Prefix(registry.ClusterPrefix)}, m.log)
	var writable registry.Records
	if control {
		writable = m.registry
	}
	task := m.Follow(m.copied, writable)
	var running sync.WaitGroup
	running.Go(func() { task(t.Context()) })
	running.Go(func() { _ = m.copied.Run(t.Context()) })
	t.Cleanup(running.Wait)
	synctest.Wait()
	return m
}

func (m *restoredMachine) put(key string, record registry.Message) {
	if _, err := m.registry.Commit(m.t.Context(), nil, []registry.Op{{Key: key, Value: registry.Encode(record)}}); err != nil {
		m.t.Fatal(err)
	}
	synctest.Wait()
}

func (m *restoredMachine) enforces(rules, reported string) {
	m.t.Helper()
	got, err := image.ReadClusterTrust(m.file)
	if err != nil || m.reported != reported {
		m.t.Errorf("it reports %q, want %q; %v", m.reported, reported, err)
	}
	wantRules(m.t, "the machine", got.Rules, rules)
}

func TestARestoreDropsNoRule(t *testing.T) {
	for _, tt := range []struct {
		about       string
		had, backup *registry.ImageTrust
		want, lost  string
	}{
		{"the backup is current", rulesAt(5, "a=x"), rulesAt(5, "a=x"), "a=x", ""},
		{"it is from before the first rule", rulesAt(5, "a=x a=y"), nil, "a=x a=y", "a"},
		{"it lacks two patterns", rulesAt(5, "a=x c=x b=*@x"), rulesAt(4, "a=x"), "a=x c=x b=*@x", "b c"},
		{"it has a removed signer", rulesAt(5, "a=new"), rulesAt(4, "a=stolen a=new"), "a=new", "a"},
		{"it has a removed pattern", rulesAt(5, "a=x"), rulesAt(4, "a=x b=x"), "a=x b=x", ""},
		{"only the order differs", rulesAt(5, "a=x a=y"), rulesAt(4, "a=y a=x"), "a=y a=x", ""},
		{"the machine was off before the backup", rulesAt(3, "a=stolen b=x"), rulesAt(4, "a=new"), "a=new", ""},
		{"the changes have no time", rulesAt(0, "a=x b=x"), rulesAt(0, "a=y"), "a=y b=x", "b"},
	} {
		t.Run(tt.about+", on a control machine", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := restore(t, tt.had, tt.backup, true)
				m.enforces(tt.want, "")
				wantRules(t, "the cluster", registry.Lookup[registry.ImageTrust](m.copied.View(), registry.ImageTrustKey).List(), tt.want)
				m.put(registry.ImageTrustKey, rulesAt(6, ""))
				m.enforces("", "")
			})
		})
		t.Run(tt.about+", on another machine", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := restore(t, tt.had, tt.backup, false)
				m.enforces(tt.want, tt.lost)
				m.put(registry.ClusterKey, &registry.Cluster{Id: "ours", Epoch: 3}) // a second restore
				m.enforces(tt.want, tt.lost)
				m.put(registry.ImageTrustKey, rulesAt(6, "d=x"))
				m.enforces("d=x", "")
			})
		})
	}
}
