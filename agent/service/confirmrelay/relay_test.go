package confirmrelay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/service/proxy/confirmwait"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
)

// rig is a relay on a socket, and one primary, which is m1 at its-address.
type rig struct {
	primary *httptest.Server
	call    confirmwait.Ask
	dials   atomic.Int64
	conn    atomic.Pointer[net.TCPConn] // the last one to the primary
}

func (r *rig) Connect(_ pki.Dir, machine string, address func() string) host.Client {
	transport := r.primary.Client().Transport.(*http.Transport).Clone()
	transport.TLSClientConfig.ServerName = "example.com"
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		if machine != "m1" || address() != "its-address" {
			return nil, errors.New("no such machine")
		}
		conn, err := net.DialTCP("tcp", nil, r.primary.Listener.Addr().(*net.TCPAddr))
		r.dials.Add(1)
		r.conn.Store(conn)
		return conn, err
	}
	return transport
}

func newRig(t *testing.T, primary http.HandlerFunc) *rig {
	calls := http.NewServeMux()
	calls.Handle(confirm.Pattern, primary)
	calls.Handle(confirm.CheckPattern, primary)
	calls.HandleFunc("/", func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the holder got %s", r.URL) })
	r := &rig{primary: httptest.NewTLSServer(calls)}
	t.Cleanup(r.primary.Close)
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: New(r, pki.Dir{})}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	r.call = confirmwait.Through(socket)
	return r
}

func (r *rig) ask(ctx context.Context, d ingress.Dataset) error {
	_, err := r.call(ctx, d, confirm.Call{Dataset: d.Name, Stretch: d.Stretch})
	return err
}

func atM1(name string, stretch uint64) ingress.Dataset {
	return ingress.Dataset{Name: name, Primary: "m1", Address: "its-address", Stretch: stretch}
}

func TestCalls(t *testing.T) {
	r := newRig(t, func(w http.ResponseWriter, call *http.Request) {
		byStretch := map[string]error{"1": confirm.ErrLost, "3": errors.New("no standby")}
		confirm.Answer(w, confirm.Replicated, byStretch[call.PathValue("stretch")])
	})
	for _, tt := range []struct {
		name string
		to   ingress.Dataset
		want string
	}{
		{"it confirms", atM1("db", 2), "<nil>"},
		{"the stretch has ended", atM1("db", 1), confirm.ErrLost.Error()},
		{"it can't confirm now", atM1("db", 3), "no standby"},
		{"another holder", ingress.Dataset{Name: "db", Primary: "m2", Address: "its-address", Stretch: 2}, "no such machine"},
		{"no address", ingress.Dataset{Name: "db", Primary: "m1", Stretch: 2}, "the call needs"},
		{"a name with a path", atM1("db%2Fhistory%3F", 2), "the call needs"},
	} {
		err := r.ask(t.Context(), tt.to)
		if !strings.Contains(fmt.Sprint(err), tt.want) || errors.Is(err, confirm.ErrLost) != (tt.to.Stretch == 1) {
			t.Errorf("%s: got %v, want %s", tt.name, err, tt.want)
		}
	}
	if n := r.dials.Load(); n != 1 {
		t.Errorf("the holder got %d connections", n)
	}
}

func TestSilence(t *testing.T) {
	r := newRig(t, func(w http.ResponseWriter, _ *http.Request) { confirm.Answer(w, confirm.Replicated, nil) })
	if err := r.ask(t.Context(), atM1("db", 1)); err != nil {
		t.Fatal(err)
	}
	raw, _ := r.conn.Load().SyscallConn()
	raw.Control(func(fd uintptr) {
		for option, want := range map[int]int{unix.TCP_USER_TIMEOUT: 3000, unix.TCP_KEEPIDLE: 1, unix.TCP_KEEPINTVL: 1} {
			if got, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, option); got != want {
				t.Errorf("option %d is %d, %v; want %d", option, got, err, want)
			}
		}
	})
}

func TestCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan bool)
	r := newRig(t, func(_ http.ResponseWriter, call *http.Request) {
		cancel()
		<-call.Context().Done()
		close(ended)
	})
	if err := r.ask(ctx, atM1("db", 1)); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	<-ended
}

func TestLinkPKI(t *testing.T) {
	link := filepath.Join(t.TempDir(), "pki")
	for _, dir := range []string{"/srv/a/pki", "/srv/a/pki", "/srv/b/pki"} {
		err := LinkPKI(link, pki.Dir{Path: dir})
		if got, _ := os.Readlink(link); err != nil || got != dir {
			t.Errorf("it leads to %q, %v; want %s", got, err, dir)
		}
	}
}

func TestCallsAndResultsPassUnchanged(t *testing.T) {
	arrived := make(chan *http.Request, 1)
	r := newRig(t, func(w http.ResponseWriter, call *http.Request) {
		arrived <- call
		confirm.Answer(w, confirm.Alone, nil)
	})
	for _, sent := range []confirm.Call{
		{Dataset: "db", Stretch: 1, Waited: 7e9}, {Dataset: "db", Stretch: 1, Check: true},
	} {
		if result, err := r.call(t.Context(), atM1("db", 1), sent); err != nil || result != confirm.Alone {
			t.Fatalf("%+v: got %q, %v", sent, result, err)
		}
		if got, _ := confirm.Read(<-arrived); got != sent {
			t.Errorf("%+v arrives as %+v", sent, got)
		}
	}
}
