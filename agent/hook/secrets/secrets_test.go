package secrets

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

const web = unit.Name("web.service")

func needs(h *Hook, f *unit.File, has hook.Revisions) hook.Needs {
	return h.Needs(hook.Unit{Name: web, Secrets: has, Loaded: container.Loaded{File: f}})
}

func TestSecretsOfTheMachineAreLeftAlone(t *testing.T) {
	h := New(hook.Env{RunDir: "/run/clusterd"}, nil, "")
	f, err := unit.Parse(string(web), []byte("[Service]\nLoadCredential=a\nLoadCredential=b:key\nExecStart=/usr/bin/nsrun run --secret c busybox\nLoadCredential=d:/etc/d\n"))
	if err != nil {
		t.Fatal(err)
	}
	got := string(needs(h, f, hook.RevisionsOf(map[string]uint64{"key": 3, "c": 1})).DropIn)
	want := "LoadCredential=c:/run/clusterd/secrets/web.service/c\nLoadCredential=b:/run/clusterd/secrets/web.service/key\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if names := slices.Sorted(maps.Keys(hook.RevisionsOf(map[string]uint64{"key": 3, "c": 1}).ByName())); fmt.Sprint(names) != "[c key]" {
		t.Errorf("names read back: %v", names)
	}
}

func TestReloadBeginsWithNewFiles(t *testing.T) {
	h := New(hook.Env{RunDir: "/run/clusterd", IsNsrun: func(program string) bool { return program == "/usr/bin/nsrun" }}, nil, "/usr/bin/nsrun")
	for _, test := range []struct{ name, service, want string }{
		{"a program that reads credentials", "LoadCredential=pw:db\nExecReload=/bin/check\nExecReload=-/bin/kill -HUP $MAINPID\n", `ExecReload=
ExecReload=+/usr/bin/nsrun refresh-secret --in 1 /run/clusterd/secrets/%n/db /run/credentials/%n/pw
ExecReload=/bin/check
ExecReload=-/bin/kill -HUP $MAINPID
`},
		{"a container", "ExecStart=/usr/bin/nsrun run --secret db,target=/etc/pw busybox\nExecReload=/bin/kill -HUP $MAINPID\n", `ExecReload=
ExecReload=+/usr/bin/nsrun refresh-secret --in 1 /run/clusterd/secrets/%n/db /run/credentials/%n/db
ExecReload=+/usr/bin/nsrun refresh-secret --in $MAINPID /run/clusterd/secrets/%n/db /etc/pw
ExecReload=/bin/kill -HUP $MAINPID
`},
		{"a variable can't change", "ExecStart=/usr/bin/nsrun run --secret db,type=env busybox\nExecReload=/bin/kill -HUP $MAINPID\n", ""},
		{"no way to reload", "LoadCredential=pw:db\n", ""},
	} {
		f, err := unit.Parse(string(web), []byte("[Service]\n"+test.service))
		if err != nil {
			t.Fatal(err)
		}
		n := needs(h, f, "db=1")
		_, got, _ := strings.Cut(string(n.DropIn), "/secrets/web.service/db\n")
		if got != test.want || n.Reloads != (test.want != "") {
			t.Errorf("%s: got\n%swant\n%s", test.name, got, test.want)
		}
	}
}

// A unit that was given a revision gets that or does not start, whatever the machine's store has.
func TestLostSecretIsNotTakenFromTheMachine(t *testing.T) {
	f, err := unit.Parse(string(web), []byte("[Service]\nLoadCredential=db\nExecStart=/bin/web\n"))
	if err != nil {
		t.Fatal(err)
	}
	u := hook.Unit{Name: web, Secrets: hook.RevisionsOf(map[string]uint64{"db": 2}), Loaded: container.Loaded{File: f}}
	for name, source := range map[string]Source{
		"removed":  func(context.Context, unit.Name) (map[string]Secret, error) { return nil, errors.New("no longer kept") },
		"left out": func(context.Context, unit.Name) (map[string]Secret, error) { return nil, nil },
	} {
		h := New(hook.Env{RunDir: t.TempDir()}, source, "")
		n := h.Needs(u)
		if len(n.Steps) != 1 || h.Do(t.Context(), n.Steps[0], u) == nil {
			t.Errorf("%s: the unit may start after %v", name, n.Steps)
		}
		// systemd searches its stores only for a credential without an absolute path.
		if want := "LoadCredential=db:" + h.dir(web) + "/db\n"; string(n.DropIn) != want {
			t.Errorf("%s: the drop-in is %q, want %q", name, n.DropIn, want)
		}
	}
}
