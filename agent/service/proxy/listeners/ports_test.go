package listeners

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/ingress/login"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// proxy is a running set whose connections get its name.
type proxy struct {
	*Set
	login atomic.Pointer[login.Facts]
	stop  func()
}

func start(t *testing.T, name string) *proxy {
	p := &proxy{}
	p.login.Store(&login.Facts{})
	p.Set = NewSet(Config{
		Login: func() login.Facts { return *p.login.Load() }, Log: slog.New(slog.DiscardHandler),
		Serve: func(conn *net.TCPConn, _ uint16) {
			io.WriteString(conn, name)
			conn.Close()
		},
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.Run(ctx)
	}()
	p.stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(p.stop)
	return p
}

func tableWith(port uint16) *ingress.Table {
	return &ingress.Table{TCP: []ingress.Host{{Name: route.TCP(port).Host}}}
}

// taken returns a port that another program has, until its listener is closed.
func taken(t *testing.T) (net.Listener, uint16) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l, l.Addr().(*net.TCPAddr).AddrPort().Port()
}

func answerAt(port uint16) string {
	conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return "refused"
	}
	defer conn.Close()
	text, _ := io.ReadAll(conn)
	return string(text)
}

func await(t *testing.T, port uint16, want string) {
	t.Helper()
	deadline := time.Now().Add(40 * time.Second)
	for tick := time.Tick(10 * time.Millisecond); answerAt(port) != want; <-tick {
		if time.Now().After(deadline) {
			t.Fatalf("port %d answers %q, want %q", port, answerAt(port), want)
		}
	}
}

func TestAPortIsOpenedOnceItIsFreeAndPassesToASuccessor(t *testing.T) {
	t.Parallel()
	other, port := taken(t)
	old := start(t, "old")
	old.Update(tableWith(port))
	if failing := old.Failing(); len(failing) > 0 {
		t.Errorf("a port that a unit may be giving up is reported at once: %v", failing)
	}
	old.mu.Lock()
	old.failures[port] = failure{since: time.Now().Add(-takenGrace)}
	old.mu.Unlock()
	if failing := old.Failing(); len(failing) != 1 || failing[0].Cause != ingress.CausePortTaken {
		t.Errorf("got %v for a port that stays taken", failing)
	}
	other.Close()
	await(t, port, "old")
	if failing := old.Failing(); len(failing) > 0 {
		t.Errorf("the problem outlasts its cause: %v", failing)
	}

	successor := start(t, "successor")
	successor.Update(tableWith(port))
	old.stop()
	old.Update(&ingress.Table{})
	old.Update(tableWith(port)) // a retired proxy still follows the table
	for range 20 {
		if got := answerAt(port); got != "successor" {
			t.Fatalf("after the hand-over, the port answers %q", got)
		}
	}
	successor.Update(&ingress.Table{})
	await(t, port, "refused")
}

func TestAPortThatSshdIsToHaveIsGivenUp(t *testing.T) {
	t.Parallel()
	other, port := taken(t)
	p := start(t, "proxy")
	p.Update(tableWith(port))
	other.Close()
	await(t, port, "proxy")
	p.login.Store(&login.Facts{Ports: []uint16{22, port}})
	await(t, port, "refused")
	if failing := p.Failing(); len(failing) != 1 || failing[0].Cause != ingress.CauseLoginPort {
		t.Errorf("got %v for a login port without a floating address", failing)
	}
}

func TestAHandOverLosesNoConnection(t *testing.T) {
	t.Parallel()
	other, port := taken(t)
	old := start(t, "proxy")
	old.Update(tableWith(port))
	other.Close()
	await(t, port, "proxy")
	ctx, stop := context.WithCancel(t.Context())
	var calling sync.WaitGroup
	defer calling.Wait()
	defer stop()
	for range 8 {
		calling.Go(func() {
			for tick := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-tick {
				if got := answerAt(port); got != "proxy" {
					t.Errorf("a caller gets %q", got)
					return
				}
			}
		})
	}
	for range 3 {
		successor := start(t, "proxy")
		successor.Update(tableWith(port))
		old.stop()
		old = successor
	}
}
