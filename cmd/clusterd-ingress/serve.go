package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/service/proxy"
	"github.com/clusterd/clusterd/agent/service/proxy/accesslog"
	"github.com/clusterd/clusterd/agent/service/proxy/certs"
	"github.com/clusterd/clusterd/agent/service/proxy/confirmwait"
	"github.com/clusterd/clusterd/registry/api"
)

const (
	// startWait is how long connections queue for a current table. The saved one may name addresses
	// that other units have by now.
	startWait = 500 * time.Millisecond
	// stopTimeMax is how long requests may take at a stop, during which new connections queue.
	stopTimeMax = 3 * time.Second
	// retireTimeMax is how long requests and streams may take after a reload.
	retireTimeMax = 10 * time.Minute
)

// process is a running proxy.
type process struct {
	*sockets
	program, relay, runDir string
	log                    *slog.Logger
	proxy                  *proxy.Proxy

	handingOver sync.Mutex
	succeeded   chan struct{} // closed when another process serves
	retiring    *http.Server  // for successors
}

func serve(ctx context.Context, relay string, successor bool, stdout, stderr io.Writer) (err error) {
	ballast := newBallast()
	defer runtime.KeepAlive(ballast)
	signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP) // serve on without the journal
	p := &process{relay: relay, runDir: os.Getenv("RUNTIME_DIRECTORY"), log: newLog(stderr), succeeded: make(chan struct{})}
	stateDir := os.Getenv("STATE_DIRECTORY")
	if stateDir == "" || p.runDir == "" {
		return errNoService
	}
	if p.sockets, err = inherit(successor); err != nil {
		return err
	}
	if p.program, err = os.Executable(); err != nil {
		return err
	}
	client, err := api.Dial("unix://"+relay, nil)
	if err != nil {
		return err
	}
	certificates := certs.New(certs.Config{Dir: filepath.Join(stateDir, "certificates"), Client: client, Log: p.log,
		HTTPPort: portOf(p.http), HTTPSPort: portOf(p.https)})
	access := accesslog.New(stdout)
	p.proxy = proxy.New(proxy.Config{StateDir: stateDir, RunDir: p.runDir, Relay: client, Certificates: certificates, Access: access, Log: p.log,
		Backends: filepath.Join(filepath.Dir(relay), ingress.BackendsSocket),
		LoginDir: filepath.Dir(relay),
		Confirm:  confirmwait.Through(filepath.Join(filepath.Dir(relay), ingress.ConfirmSocket))})

	// These go on while the last requests end.
	defer background(access.Run)()
	defer background(p.proxy.Follow)()
	defer background(p.proxy.WatchRoutes)()
	defer background(func(ctx context.Context) { releaseGarbage(ctx, p.proxy.Requests) })()
	stopCertificates := background(certificates.Run)
	defer stopCertificates()
	select {
	case <-p.proxy.Asked():
	case <-time.After(startWait):
	}
	if err := p.announce(successor); err != nil {
		return err
	}

	control := controlServer(p.controlCalls())
	var accepting sync.WaitGroup
	failed := make(chan error, 3)
	accepting.Go(func() { failed <- p.proxy.Serve(p.http, nil) })
	accepting.Go(func() { failed <- p.proxy.Serve(p.https, tlsConfig(certificates, p.proxy.IsTrustedHandshake)) })
	accepting.Go(func() { failed <- control.Serve(p.control) })
	servingTCP, closePorts := context.WithCancel(context.Background())
	accepting.Go(func() { p.proxy.ServeTCP(servingTCP) })
	err = p.await(ctx, failed)
	p.handingOver.Lock() // for good
	closePorts()
	p.sockets.close()
	accepting.Wait()
	p.finish(ctx, stopCertificates)
	shutDown(control)
	return err
}

// await returns when this process is to accept no more connections.
func (p *process) await(ctx context.Context, failed <-chan error) error {
	select {
	case <-ctx.Done():
		return nil
	case <-p.succeeded:
		return nil
	case err := <-failed:
		return fmt.Errorf("accept connections: %w", err)
	}
}

// finish ends the connections.
func (p *process) finish(ctx context.Context, stopCertificates func()) {
	select {
	case <-p.succeeded:
		defer shutDown(p.retiring)
		stopCertificates()
		retiring, cancel := context.WithTimeout(ctx, retireTimeMax)
		defer cancel()
		p.proxy.Retire(retiring)
	default:
	}
	stopping, cancel := context.WithTimeout(context.Background(), stopTimeMax)
	defer cancel()
	p.proxy.Stop(stopping)
}

// background runs a loop until its result is called. That waits only briefly for the loop to end: a
// disk or a journal that hangs must not hold up the next process.
func background(loop func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		loop(ctx)
	}()
	return func() {
		cancel()
		select {
		case <-done:
		case <-time.After(250 * time.Millisecond):
		}
	}
}

// controlServer keeps no connection open, so that each call reaches the process that serves now.
func controlServer(calls http.Handler) *http.Server {
	server := &http.Server{Handler: calls, ReadHeaderTimeout: 10 * time.Second}
	server.SetKeepAlivesEnabled(false)
	return server
}

func shutDown(server *http.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), 250*time.Millisecond)
	defer cancel()
	server.Shutdown(ctx)
}

// newLog leaves the time to the journal.
func newLog(w io.Writer) *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
}
