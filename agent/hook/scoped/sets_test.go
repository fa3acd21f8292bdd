package scoped

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/container"
)

func appliedAs(t *testing.T, name unit.Name, set string) hook.Unit {
	t.Helper()
	loaded, err := container.Load(name, []byte("[Container]\nImage=busybox\n[X-Cluster]\n"+scope.KeyName+"="+set+"\n"))
	if err != nil {
		t.Fatal(err)
	}
	return hook.Unit{Name: name, Loaded: *loaded}
}

func TestNameServerKnowsTheSetOfEachService(t *testing.T) {
	env := hook.Env{RunDir: t.TempDir()}
	dir := filepath.Join(env.RunDir, SetsDir)
	defer syscall.Umask(syscall.Umask(0o077))
	for _, step := range []struct {
		name  string
		event hook.Event
		unit  hook.Unit
		want  string
	}{
		{"an ordinary service", hook.Writing, appliedAs(t, "db.service", ""), ""},
		{"a renamed one", hook.Writing, appliedAs(t, "a-b-db.service", "a"), "a-b-db.service=a"},
		{"a start without a new file", hook.Planned, appliedAs(t, "c-db.service", "c"), "a-b-db.service=a c-db.service=c"},
		{"another set takes it", hook.Writing, appliedAs(t, "a-b-db.service", "a-b"), "a-b-db.service=a-b c-db.service=c"},
		{"its file can't be read", hook.Planned, hook.Unit{Name: "a-b-db.service"}, "a-b-db.service=a-b c-db.service=c"},
		{"it leaves", hook.Gone, hook.Unit{Name: "a-b-db.service"}, "c-db.service=c"},
		{"the other is applied without --as", hook.Writing, appliedAs(t, "c-db.service", ""), ""},
	} {
		if err := New(env, "", "").Notify(t.Context(), step.event, step.unit); err != nil { // the agent may restart at any step
			t.Fatalf("%s: %v", step.name, err)
		}
		var links []string
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			set, _ := os.Readlink(filepath.Join(dir, e.Name()))
			links = append(links, e.Name()+"="+set)
		}
		if got := strings.Join(links, " "); got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o755 {
		t.Errorf("a name server without privileges can't read %v, %v", info, err)
	}
}

// Without its record, the service's commands would get production's addresses.
func TestUnwritableRecordFailsOnlyRenamedServices(t *testing.T) {
	env := hook.Env{RunDir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(env.RunDir, SetsDir), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for set, want := range map[string]string{"": "<nil>", "a": "record the application of a-db.service"} {
		if err := New(env, "", "").Notify(t.Context(), hook.Planned, appliedAs(t, "a-db.service", set)); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("set %q: got %v, want %s", set, err, want)
		}
	}
}
