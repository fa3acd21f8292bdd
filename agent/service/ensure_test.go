package service

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// machine is a directory of units and the calls that its systemctl got.
type machine struct {
	dir   string
	calls []string
	fails error
}

func (m *machine) ensure(s Service, o Options) error {
	return s.ensure(o, m.dir, func(args ...string) error {
		m.calls = append(m.calls, strings.Join(args, " "))
		return m.fails
	})
}

func TestEnsureCallsSystemdOnlyWhenNeeded(t *testing.T) {
	usr, opt := Options{Program: "/usr/bin/p"}, Options{Program: "/opt/p"}
	stopped := Options{Program: "/usr/bin/p", Running: func() bool { return false }}
	running := Options{Program: "/opt/p", Running: func() bool { return true }}
	hosted := Service{Name: "hosted", Unit: "ExecStart=" + RunCommand, Run: func(context.Context, io.Writer) error { return nil }}
	for _, row := range []struct {
		name    string
		service Service
		calls   []Options
		want    string
	}{
		{"a path unit starts once", Proxy(), []Options{usr, usr}, "restart nsrun-proxy.path"},
		{"a changed unit is reloaded", Proxy(), []Options{usr, opt}, "restart nsrun-proxy.path; daemon-reload; restart nsrun-proxy.path"},
		{"a socket is never restarted", Output(), []Options{stopped, stopped}, "start nsrun-output.socket; start nsrun-output.socket"},
		{"a running service is left alone", Health(), []Options{stopped, running}, "--no-block start nsrun-health.service"},
		{"a hosted service takes its new unit", hosted, []Options{usr, opt},
			"--no-block start hosted.service; daemon-reload; --no-block try-restart hosted.service; --no-block start hosted.service"},
	} {
		t.Run(row.name, func(t *testing.T) {
			m := &machine{dir: t.TempDir()}
			for _, o := range row.calls {
				if err := m.ensure(row.service, o); err != nil {
					t.Fatal(err)
				}
			}
			if got := strings.Join(m.calls, "; "); got != row.want {
				t.Errorf("got  %s\nwant %s", got, row.want)
			}
		})
	}
}

func TestOneOfManyCallersInstalls(t *testing.T) {
	m := &machine{dir: t.TempDir()}
	var mu sync.Mutex // the race detector doesn't see the file's lock
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			err := Firewall().ensure(Options{Program: "/p", RunDir: "/r", File: "/r/f"}, m.dir, func(args ...string) error {
				mu.Lock()
				defer mu.Unlock()
				m.calls = append(m.calls, args[0])
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	callers.Wait()
	read := func(suffix string) string {
		text, _ := os.ReadFile(filepath.Join(m.dir, "nsrun-firewall"+suffix))
		return string(text)
	}
	path, unit := read(".path"), read(".service")
	if len(m.calls) != 1 || !strings.Contains(path, "PathExists=/r/f\n") || !strings.Contains(unit, "ExecStart=/p watch --run=/r\n") {
		t.Errorf("calls %q, units:\n%s%s", m.calls, path, unit)
	}
	if read(".known") != path+unit {
		t.Errorf("want both units in the marker, which has:\n%s", read(".known"))
	}
}

func TestEnsureTriesAgainAfterAFailure(t *testing.T) {
	m := &machine{dir: t.TempDir(), fails: errors.New("no bus")}
	if err := m.ensure(Proxy(), Options{Program: "/p"}); !errors.Is(err, m.fails) {
		t.Errorf("got %v, want %v", err, m.fails)
	}
	m.fails = nil
	if err := m.ensure(Proxy(), Options{Program: "/p"}); err != nil || len(m.calls) != 2 {
		t.Errorf("got %v after %q", err, m.calls)
	}
}

func TestEnsureRefuses(t *testing.T) {
	m := &machine{dir: t.TempDir()}
	for _, o := range []Options{{Program: "/my programs/p"}, {Program: "/p", RunDir: "/%t"}, {Program: "/p", File: "/$HOME"}} {
		if err := m.ensure(Proxy(), o); err == nil || len(m.calls) > 0 {
			t.Errorf("%+v: %v after %q", o, err, m.calls)
		}
	}
	m.dir += "/missing"
	if err := m.ensure(Health(), Options{Program: "/p"}); !errors.Is(err, ErrNoSystemd) {
		t.Errorf("without systemd: %v", err)
	}
}

// The scripts in cmd/package read these lines.
func TestListedServices(t *testing.T) {
	want := `nsrun-output.service nsrun-output.socket keep
nsrun-health.service nsrun-health.service keep
nsrun-proxy.service nsrun-proxy.path keep
clusterd-names.service clusterd-names.socket disable
clusterd-resolved.service clusterd-resolved.path delete
clusterd-ingress.service clusterd-ingress.socket delete reload
clusterd.service clusterd.service disable
nsrun-firewall.service nsrun-firewall.path delete nsrun-network setup --run /run/nsrun
`
	got := ""
	for _, s := range Builtin() {
		got += s.String() + "\n"
	}
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestStoppedSocketOfAHostedServiceStartsAgain(t *testing.T) {
	s := Service{Name: "hosted", Trigger: Socket, TriggerUnit: "[Socket]", Run: func(context.Context, io.Writer) error { return nil }}
	dir, active := t.TempDir(), map[string]bool{}
	ensure := func() {
		err := s.ensure(Options{Program: "/p"}, dir, func(args ...string) error {
			if args[0] == "start" && active["hosted.service"] && !active["hosted.socket"] {
				return errors.New("socket service already active, refusing")
			}
			active[args[1]] = args[0] == "start"
			return nil
		})
		if err != nil || !active["hosted.socket"] {
			t.Fatalf("active: %v, %v", active, err)
		}
	}
	ensure()
	active["hosted.service"] = true
	if ensure(); !active["hosted.service"] {
		t.Error("a working service was stopped")
	}
	active["hosted.socket"] = false
	ensure()
}
