package sshmux

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry/api"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// remote is a machine behind a tunnel.
type remote struct {
	*Tunnel
	logins atomic.Int32
	down   atomic.Pointer[error] // why clusterd's socket can't be opened
	ssh    net.Conn              // of the last login
}

func newRemote(t *testing.T, clusterd func(net.Conn)) *remote {
	r := &remote{}
	dial := func() (net.Conn, error) {
		if err := r.down.Load(); err != nil {
			return nil, *err
		}
		ours, theirs := net.Pipe()
		go func() { clusterd(theirs); theirs.Close() }()
		return ours, nil
	}
	r.Tunnel = New(func(context.Context) (net.Conn, error) {
		r.logins.Add(1)
		ours, theirs := net.Pipe()
		r.ssh = theirs
		go func() {
			if in := bufio.NewReader(theirs); IsOffered(in) {
				Serve(in, theirs, dial)
			}
		}()
		return ours, nil
	})
	t.Cleanup(r.Close)
	return r
}

func echo(c net.Conn) { io.Copy(c, c) }

func (r *remote) echoes(t *testing.T, size int) {
	conn, err := r.Dial(t.Context())
	if err != nil {
		t.Error(err)
		return
	}
	defer conn.Close()
	sent, got := make([]byte, size), make([]byte, size)
	rand.NewChaCha8([32]byte{byte(size)}).Read(sent)
	go conn.Write(sent)
	if _, err := io.ReadFull(conn, got); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d bytes came back changed: %v", size, err)
	}
}

func (r *remote) wantLogins(t *testing.T, want int32) {
	t.Helper()
	if got := r.logins.Load(); got != want {
		t.Errorf("%d logins, want %d", got, want)
	}
}

func TestLoginCarriesManyConnections(t *testing.T) {
	r := newRemote(t, echo)
	var all sync.WaitGroup
	for i := range 40 { // sshd allows 10 sessions
		all.Go(func() { r.echoes(t, 1000+i) })
	}
	r.echoes(t, 5<<20)
	all.Wait()
	r.wantLogins(t, 1)
}

func TestLoginOutlastsClusterd(t *testing.T) {
	r := newRemote(t, echo)
	for _, cause := range []error{api.NoAnswer("is clusterd running?"), api.Refused("permission denied")} {
		r.down.Store(&cause)
		if _, err := r.Dial(t.Context()); api.ExitCode(err) != api.ExitCode(cause) || err.Error() != cause.Error() {
			t.Errorf("got %v, want %v", err, cause)
		}
	}
	r.down.Store(nil)
	r.echoes(t, 1)
	r.wantLogins(t, 1)
}

func TestLoginIsRenewedUntilSealed(t *testing.T) {
	r := newRemote(t, echo)
	r.echoes(t, 1)
	r.ssh.Close()
	<-r.current.Load().session.CloseChan()
	r.echoes(t, 1)
	r.Seal()
	r.echoes(t, 1)
	r.ssh.Close()
	<-r.current.Load().session.CloseChan()
	if _, err := r.Dial(t.Context()); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a sealed tunnel: %v", err)
	}
	r.wantLogins(t, 2)
}

func TestLoginSurvivesAnUnreadAnswer(t *testing.T) {
	ended := make(chan bool, 2)
	r := newRemote(t, func(c net.Conn) {
		c.Read(make([]byte, 1))
		io.Copy(c, rand.NewChaCha8([32]byte{}))
		ended <- true
	})
	var conns []net.Conn
	for range 2 {
		conn, err := r.Dial(t.Context())
		must(t, err)
		conn.Write([]byte("?"))
		_, err = io.CopyN(io.Discard, conn, 1<<20)
		must(t, err)
		conns = append(conns, conn)
	}
	for _, conn := range conns {
		conn.Close()
		<-ended
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("a read after Close: %v", err)
		}
	}
}

func TestLoginDeliversARefusalOfAnUpload(t *testing.T) {
	r := newRemote(t, func(c net.Conn) {
		c.Read(make([]byte, 1))
		io.WriteString(c, "no room")
	})
	conn, err := r.Dial(t.Context())
	must(t, err)
	defer conn.Close()
	conn.Write(make([]byte, 5<<20))
	if said, err := io.ReadAll(conn); string(said) != "no room" {
		t.Errorf("%q, %v", said, err)
	}
}

func TestRemoteThatIgnoresTheOfferIsRefused(t *testing.T) {
	tunnel := New(func(context.Context) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go func() {
			http.ReadRequest(bufio.NewReader(theirs))
			io.WriteString(theirs, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
		}()
		return ours, nil
	})
	if err := tunnel.Open(t.Context()); err == nil || api.IDOf(err) != api.OlderClusterd {
		t.Errorf("got %v", err)
	}
}

func TestClientWithoutATunnelIsNotKeptWaiting(t *testing.T) {
	for _, request := range []string{"GET / HTTP/1.0\r\n\r\n", "GET /clusterd/v1/version HTTP/1.1\r\nHost: clusterd\r\nUser-Agent: Go\r\n\r\n"} {
		from, to := io.Pipe()
		go io.WriteString(to, request)
		if in := bufio.NewReader(from); IsOffered(in) || in.Buffered() != len(request) {
			t.Errorf("%q was taken for an offer, or consumed", request)
		}
	}
}

func TestFailedLoginsStayBelowTheLimitOfUfw(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logins, refused := 0, errors.New("refused")
		tunnel := New(func(context.Context) (net.Conn, error) { logins++; return nil, refused })
		for range 300 {
			if err := tunnel.Open(t.Context()); !errors.Is(err, refused) {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if logins < 2 || logins > 5 {
			t.Errorf("%d logins in 30 s", logins)
		}
	})
}

func TestSilentLoginEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tunnel := New(func(context.Context) (net.Conn, error) { ours, _ := net.Pipe(); return ours, nil })
		if err := tunnel.Open(t.Context()); api.ExitCode(err) != api.ExitNoAnswer {
			t.Error(err)
		}
	})
}

// ssh -G connects to nothing.
func TestTheUsersTimeoutsStay(t *testing.T) {
	ssh := needs.Program(t, "ssh", "openssh-client")
	for _, c := range []struct {
		config    string
		hasOthers bool
		want      string
	}{
		{"", true, "-o ConnectTimeout=4 -o ServerAliveInterval=5"},
		{"", false, "-o ConnectTimeout=30 -o ServerAliveInterval=15"},
		{"BatchMode yes", true, "-o ConnectTimeout=4 -o ServerAliveInterval=5"},
		{"ProxyJump bastion.test", true, "-o ConnectTimeout=30 -o ServerAliveInterval=5"},
		{"ConnectTimeout 20", true, "-o ServerAliveInterval=5"},
		{"ConnectTimeout 1\nServerAliveInterval 60", true, ""},
	} {
		file := filepath.Join(t.TempDir(), "config")
		must(t, os.WriteFile(file, []byte(c.config+"\n"), 0o600))
		settings, err := exec.Command(ssh, "-G", "-F", file, "m1.test").Output()
		must(t, err)
		if got := strings.Join(timeouts(string(settings), c.hasOthers), " "); got != c.want {
			t.Errorf("%q: got %q, want %q", c.config, got, c.want)
		}
	}
}
