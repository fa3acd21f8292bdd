package containers

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/continuity"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/container/oneoff"
)

const composeService = "[X-Compose]\nService=mq\n[Container]\nImage=mq\nSecret=key,type=env,target=KEY\nSecret=cert\n"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func load(t *testing.T, name unit.Name, text string) hook.Unit {
	t.Helper()
	loaded, err := container.Load(name, []byte(text))
	must(t, err)
	return hook.Unit{Name: name, Source: []byte(text), Loaded: *loaded, Secrets: "cert=1 key=1"}
}

type machine struct {
	names   string
	layers  []string
	removed []unit.Name
}

func (m *machine) Units() ([]string, error) { return m.layers, nil }

func (m *machine) remove(_ context.Context, u unit.Name) error {
	m.removed = append(m.removed, u)
	return nil
}

func (m *machine) boot(t *testing.T) *Hook {
	env := hook.Env{RunDir: t.TempDir(), Machine: "m1", Log: slog.New(slog.DiscardHandler)}
	return New(env, Config{NamesDir: m.names, Layers: m, RemoveLayer: m.remove})
}

func TestRandomHostNameIsKept(t *testing.T) {
	const random = "0123456789ab"
	u := load(t, "mq.service", composeService)
	m := &machine{names: t.TempDir()}
	must(t, os.WriteFile(filepath.Join(m.names, "mq.service"), []byte(random), 0o600))
	h := m.boot(t)
	expect := func(after, want string) {
		t.Helper()
		s, err := h.dir.Settings("mq.service")
		must(t, err)
		var o registry.Observed
		h.Annotate(u.Name, &o)
		if s.HostName != want || o.KeptHostName != want {
			t.Errorf("after %s nsrun gets %q, and the leader %q; want %q", after, s.HostName, o.KeptHostName, want)
		}
	}
	h.Adopt(slices.Values([]hook.Unit{u}))
	expect("the upgrade", random)

	h = m.boot(t)
	must(t, h.Notify(t.Context(), hook.Writing, u))
	expect("a reboot", random)

	must(t, h.Notify(t.Context(), hook.Gone, u))
	expect("a move", "")

	u.KeptHostName = "ba9876543210"
	must(t, h.Notify(t.Context(), hook.Writing, u))
	expect("its return with a name from another machine", u.KeptHostName)
}

func TestWhatReplacesAContainer(t *testing.T) {
	before := settingsOf(load(t, "mq.service", composeService), "m1")
	for _, c := range []struct {
		more     string
		secrets  hook.Revisions
		recreate uint64
		replaces bool
	}{
		{"[X-Cluster]\nPriority=1\n", "cert=1 key=1", 0, false},
		{"", "cert=2 key=1", 0, false},
		{"", "cert=1 key=2", 0, true},
		{"", "cert=1 key=1", 7, true},
		{"Environment=A=b\n", "cert=1 key=1", 0, true},
	} {
		u := load(t, "mq.service", composeService+c.more)
		u.Secrets = c.secrets
		u.Recreate = c.recreate
		if s := settingsOf(u, "m2"); (s.Version != before.Version) != c.replaces || s.HostName != before.HostName {
			t.Errorf("%+v: %+v became %+v", c, before, s)
		}
	}
}

func TestSettingsByKindOfUnit(t *testing.T) {
	for _, c := range []struct {
		text, keeps    string
		prompt         int
		namePerMachine bool
	}{
		{"[Container]\nImage=mq\n", "", 5, false},
		{composeService + "Annotation=" + oneoff.Annotation, "", 5, false},
		{composeService + "[X-Cluster]\nGlobal=yes", "systemd-mq", 5, true},
		{composeService + "[X-Compose]\nRetries=18", "systemd-mq", 18, false},
		{composeService + "[Unit]\nStartLimitBurst=30", "systemd-mq", 30, false},
		{composeService + "[Service]\nRestartSteps=3", "systemd-mq", 0, false},
	} {
		u := load(t, "mq.service", c.text)
		s := settingsOf(u, "m1")
		differs := s.HostName != settingsOf(u, "m2").HostName
		if s.Container != c.keeps || s.PromptRestarts != c.prompt || differs != c.namePerMachine {
			t.Errorf("%+v: got %+v", c, s)
		}
	}
}

func TestStartEndsThePausesThatItWouldWaitFor(t *testing.T) {
	h := (&machine{names: t.TempDir()}).boot(t)
	left := map[string]int{"mq.service": 0, "db.service": 0, "other.service": 9}
	for name := range left {
		must(t, h.dir.SetSettings(name, continuity.Settings{}))
		must(t, h.dir.SetCrashes(name, continuity.Crashes{Count: 9}))
	}
	must(t, h.Notify(t.Context(), hook.Starting, load(t, "mq.service", composeService+"[Unit]\nAfter=db.service")))
	for name, want := range left {
		if got := h.dir.Crashes(name).Count; got != want {
			t.Errorf("%s has %d crashes, want %d", name, got, want)
		}
	}
}

func TestOnlyAbandonedLayersAreSwept(t *testing.T) {
	for epoch, want := range [][]unit.Name{nil, {"left.service"}} {
		synctest.Test(t, func(t *testing.T) {
			m := &machine{names: t.TempDir(), layers: []string{"unclaimed.service", "assigned.service", "left.service"}}
			h := m.boot(t)
			h.env.Store = mem.New(mem.Options{})
			h.env.Epoch = func() uint64 { return uint64(epoch) }
			assign := registry.Op{Key: registry.AssignmentKey("m1", "assigned.service")}
			assign.Value = registry.Encode(&registry.Assignment{})
			_, err := h.env.Store.Commit(t.Context(), nil, []registry.Op{assign})
			must(t, err)
			must(t, h.Notify(t.Context(), hook.Writing, load(t, "unclaimed.service", composeService)))
			ctx, cancel := context.WithTimeout(t.Context(), 5*sweepInterval/2)
			defer cancel()
			h.Run(ctx)
			if !slices.Equal(m.removed, want) {
				t.Errorf("in epoch %d it removed %v, want %v", epoch, m.removed, want)
			}
		})
	}
}
