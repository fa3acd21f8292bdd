package routed

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	web       unit.Name = "web.service"
	route               = "[X-Cluster]\nRoute=web.example.org\n"
	ofCompose           = "[X-Compose]\nService=web\n"
	plain               = "[Service]\nExecStart=/bin/web\n" + route + "RoutePort=80\n"
)

// machine has one unit, and records what is reported of it.
type machine struct {
	*Hook
	hook.Supervisor
	started  time.Time
	starting bool

	mu      sync.Mutex
	listens string // "PID ADDRESS:PORT ..."
	reports []string
}

func newMachine(t *testing.T, text string, in *Container, listens string, controls Controls) *machine {
	m := &machine{listens: listens, started: time.Now()}
	m.Hook = New(hook.Env{Units: m, Log: slog.New(slog.DiscardHandler), IsNsrun: func(p string) bool { return strings.HasSuffix(p, "nsrun") }}, Config{
		Address: netip.MustParseAddr("192.0.2.1"),
		Container: func(unit.Name) (Container, bool) {
			if in == nil {
				return Container{}, false
			}
			return *in, true
		},
		Listeners: func(pid int, port uint16) []netip.Addr {
			m.mu.Lock()
			defer m.mu.Unlock()
			text, ours := strings.CutPrefix(m.listens, fmt.Sprint(pid, " "))
			for word := range strings.FieldsSeq(text) {
				if at, _ := netip.ParseAddrPort(word); ours && at.Port() == port {
					return []netip.Addr{at.Addr()}
				}
			}
			return nil
		},
	}, controls)
	m.write(t, "web.socket", "[Socket]\nListenStream=81\n")
	m.write(t, web, text)
	go m.Run(t.Context())
	return m
}

func (m *machine) write(t *testing.T, name unit.Name, text string) {
	l, err := container.Load(name, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	_ = m.Notify(t.Context(), hook.Writing, hook.Unit{Name: name, Source: []byte(text), Loaded: *l}) // which can't fail
}

func (m *machine) backend() string {
	r, routed := m.Expose(web, hook.Run{Started: m.started, Starting: m.starting})
	switch b := r.Backend; {
	case !routed:
		return "none"
	case b.Draining:
		return "draining"
	case b.ByUnit && len(b.Ports) > 0:
		return fmt.Sprint(b.Port, b.Ports, " by unit")
	case b.ByUnit:
		return fmt.Sprint(b.Port, " by unit")
	case len(b.Ports) > 0:
		return strings.TrimSpace(fmt.Sprint(b.Port, b.Ports, " ", b.Network))
	default:
		return strings.TrimSpace(fmt.Sprint(b.Port, " ", b.Network, b.Problem))
	}
}

func (m *machine) Report(context.Context, unit.Name) {
	now := m.backend()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reports = append(m.reports, now)
}

// reported returns the reports after a while.
func (m *machine) reported(after time.Duration) string {
	<-time.After(after)
	synctest.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Join(m.reports, "; ")
}

func TestBackend(t *testing.T) {
	const image = "[Container]\nImage=web\n"
	published := func(outside string) *Container {
		return &Container{PID: 7, ID: "c1", Published: []Published{{Inside: 80, Outside: netip.MustParseAddrPort(outside)}}}
	}
	for _, c := range []struct {
		name, file    string
		in            *Container
		listens, want string
	}{
		{"no route", "[Service]\nExecStart=/bin/web\n", nil, "0 0.0.0.0:80", "none"},
		{"a plain service", plain, nil, "0 [::]:80", "80"},
		{"at the machine's address", plain, nil, "0 192.0.2.1:80", "80"},
		{"at another address", plain, nil, "0 192.0.2.2:80", "0 the program listens on port 80 only at 192.0.2.2"},
		{"on another port", plain, nil, "0 0.0.0.0:81", "0 nothing listens on port 80"},
		{"the port of its socket", "[Service]\nExecStart=/bin/web\nSockets=web.socket\n" + route, nil, "0 [::]:81", "81"},
		{"a joined service", plain + "Network=a.network\n", &Container{PID: 7, Overlays: []unit.Network{"a.network"}}, "7 0.0.0.0:80", "80 a.network"},
		{"the image's port", image + "Network=a.network\n" + route, &Container{PID: 7, Overlays: []unit.Network{"a.network"}, Exposed: []uint16{90}}, "7 0.0.0.0:90", "90 a.network"},
		{"an image with two ports", image + "Network=host\n" + route, &Container{PID: 7, Exposed: []uint16{80, 90}}, "7 0.0.0.0:90", "0 Route= needs one port"},
		{"a bridge is no overlay", image + "Network=a.network\nPublishPort=8080:80\n" + route, published("0.0.0.0:8080"), "7 0.0.0.0:80", "8080"},
		{"a port that nsrun chose", image + "PublishPort=80\n" + route, published("0.0.0.0:32768"), "7 0.0.0.0:80", "32768"},
		{"published elsewhere", image + "PublishPort=192.0.2.2:8080:80\n" + route, published("192.0.2.2:8080"),
			"7 0.0.0.0:80", "80 by unit"},
		{"loopback in a container", image + "PublishPort=80\n" + route, published("0.0.0.0:32768"), "7 127.0.0.1:80", "0 the program listens on port 80 only at 127.0.0.1"},
		{"the machine's network", image + "Network=host\n" + route + "RoutePort=80\n", &Container{PID: 7}, "7 0.0.0.0:80", "80"},
		{"compose: another port", plain + ofCompose, nil, "0 0.0.0.0:81", "0 nothing listens on port 80; set x-cluster.RoutePort to"},
		{"compose: two ports", image + "Network=host\n" + route + ofCompose, &Container{PID: 7, Exposed: []uint16{80, 90}}, "7 0.0.0.0:90",
			"0 a route needs one port, and its image names several, such as 80 and 90; add the one on which the program serves HTTP, as in x-cluster: {RoutePort: 80}"},
		{"no container", image + "PublishPort=80\n" + route, nil, "0 0.0.0.0:80", "0 its container doesn't run"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t, c.file, c.in, c.listens, Controls{})
				m.backend()
				m.reported(ListenMax + lookMax)
				if got := m.backend(); got != c.want && (c.want[0] != '0' || !strings.HasPrefix(got, c.want)) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}

func TestEachRunGetsItsPortWhenItListens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, plain, nil, "", Controls{})
		if got := m.backend() + m.reported(time.Minute); got != "0" {
			t.Errorf("a slow start: %s", got)
		}
		m.mu.Lock()
		m.listens = "0 0.0.0.0:80"
		m.mu.Unlock()
		if got := m.reported(lookMax); got != "80" {
			t.Errorf("reports once it listens: %s", got)
		}
		m.write(t, web, plain+"RoutePort=90\n")
		if got := m.backend(); got != "80" {
			t.Errorf("the old run, with the next file written: %s", got)
		}
		m.started = time.Now()
		if got := m.backend(); got != "0" {
			t.Errorf("the next run: %s", got)
		}
	})
}

// control plays a control machine. Its script has one letter for each beat: waiting, busy,
// complete, an error, or a dot for silence, which also follows its end.
func control(ctx context.Context, script string, _ unit.Name) iter.Seq2[ingress.Drain, error] {
	lines := map[rune]ingress.Drain{'w': {Waiting: []string{"m2"}}, 'b': {Busy: []string{"m2"}}, 'c': {}}
	return func(yield func(ingress.Drain, error) bool) {
		for _, step := range script {
			if step == 'e' {
				yield(ingress.Drain{}, errors.New("refused"))
				return
			}
			if step != '.' && !yield(lines[step], nil) || !backoff.Sleep(ctx, ingress.DrainBeat) {
				return
			}
		}
		<-ctx.Done()
	}
}

func TestDrain(t *testing.T) {
	busy := func(seconds int) string { return strings.Repeat("bbbb", seconds) }
	for name, c := range map[string]struct{ controls, want string }{
		"the ingress is disabled":        {"", "0s"},
		"no request is under way":        {"c", "0s"},
		"a long request":                 {busy(30) + "c", "30s draining"},
		"an endless request":             {busy(100), "1m30s draining"},
		"no proxy turns away":            {strings.Repeat("w", 100), "2s"},
		"all control machines refuse":    {"e e", "0s"},
		"all control machines are dead":  {". . .", "2s"},
		"the first refuses":              {"e c", "0s"},
		"the first is dead":              {". c", "500ms"},
		"the first is slow":              {"....c e", "1s"},
		"the only one dies in the drain": {busy(5) + "b", "7s draining"},
		"another takes over":             {busy(5) + "b " + busy(5) + "c", "10.5s draining"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t, plain, nil, "0 0.0.0.0:80", Controls{func() []string { return strings.Fields(c.controls) }, control})
				m.backend()
				m.Drain(t.Context(), web)
				if got := strings.TrimSpace(fmt.Sprint(time.Since(m.started), " ", m.reported(0))); got != c.want || m.backend() != "80" {
					t.Errorf("got %q and then the backend %q, want %q", got, m.backend(), c.want)
				}
			})
		})
	}
}
