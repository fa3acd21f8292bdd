package relay

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/silence"
)

// silenceMax is how long a stream may be silent before another control machine is asked. It is
// less than a machine's lease, so that the proxy hears in time of the instances that died with it.
const silenceMax = api.WatchBeat * 3 / 2

// Relay is an http.Handler for the proxy's calls.
type Relay struct {
	Endpoints func() []string // of the control machines, the preferred one first
	TLS       *tls.Config
	Prefix    string // of the paths that it passes on; empty: the proxy's

	mu        sync.Mutex
	endpoints []string    // of client
	client    *api.Client // nil: there was no call since the last failure
	failures  int
}

// Serve answers on a socket until ctx ends. Everybody may connect who can reach the socket's
// directory, whose parent is closed to all but root.
func (r *Relay) Serve(ctx context.Context, socket string) error {
	l, err := listen(socket)
	if err != nil {
		return fmt.Errorf("listen at %s: %w", socket, err)
	}
	server := &http.Server{Handler: r, ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	defer l.Close()
	if err := server.Serve(l); ctx.Err() == nil {
		return fmt.Errorf("listen at %s: %w", socket, err)
	}
	return nil
}

// MakeDir makes the directory of a socket. It must stay the same one while the proxy runs, which
// has it mounted.
func MakeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return errors.Join(os.Chmod(filepath.Dir(dir), 0o700), os.Chmod(dir, 0o755))
}

func listen(socket string) (net.Listener, error) {
	if err := MakeDir(filepath.Dir(socket)); err != nil {
		return nil, err
	}
	_ = os.Remove(socket) // what can't be removed makes Listen fail
	l, err := net.Listen("unix", socket)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(socket, 0o666); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

func (r *Relay) ServeHTTP(w http.ResponseWriter, call *http.Request) {
	ctx, hangUp := context.WithCancel(call.Context())
	defer hangUp()
	res, client, err := r.open(ctx, call)
	if err != nil {
		p := api.ProblemOf(err)
		if p.Exit == api.ExitNoAnswer { // also if the proxy gave up: it may have waited for a machine that hangs
			r.leave(client)
		}
		w.Header().Set("Content-Type", api.MediaJSON)
		w.WriteHeader(p.Status)
		_ = json.NewEncoder(w).Encode(api.Error{Error: p.Body()}) // the proxy is gone then
		return
	}
	defer res.Body.Close()
	media := res.Header.Get("Content-Type")
	w.Header().Set("Content-Type", media)
	w.Header()["Trailer"] = slices.Collect(maps.Keys(res.Trailer))
	w.WriteHeader(res.StatusCode)
	_, err = io.Copy(flusher{w}, silence.Limit(res.Body, silenceMax, hangUp))
	if call.Context().Err() == nil && (err != nil || media == api.MediaLines) { // no stream ends without a reason
		r.leave(client)
	}
	if err != nil {
		panic(http.ErrAbortHandler) // the proxy must not take a part for the whole
	}
	maps.Copy(w.Header(), res.Trailer)
}

// open makes a call at a control machine, and returns the client that it used, if any.
func (r *Relay) open(ctx context.Context, call *http.Request) (res *http.Response, client *api.Client, err error) {
	prefix := cmp.Or(r.Prefix, ingress.ProxyPrefix)
	path, ok := strings.CutPrefix(call.URL.RequestURI(), api.PathPrefix+prefix)
	if !ok || slices.Contains(strings.Split(call.URL.Path, "/"), "..") {
		return nil, nil, api.Refused("%s: this socket takes only the calls below %s", call.URL.Path, prefix)
	}
	body, err := io.ReadAll(io.LimitReader(call.Body, api.BodyMax+1)) // the client refuses one that is too large
	if err != nil {
		return nil, nil, api.BadRequest("%s: %v", call.URL.Path, err)
	}
	if client, err = r.control(); err != nil {
		return nil, nil, err
	}
	spec := api.Spec{Method: call.Method, Path: prefix + path}
	if len(body) == 0 {
		res, err = rpc.Open(ctx, client, rpc.Call[api.None, api.None](spec), api.None{})
	} else {
		res, err = rpc.Open(ctx, client, rpc.Call[json.RawMessage, api.None](spec), body)
	}
	return res, client, err
}

// control returns a client for all control machines. Each failure puts another one first.
func (r *Relay) control() (*api.Client, error) {
	endpoints := r.Endpoints()
	if len(endpoints) == 0 {
		return nil, api.NoAnswer("no control machine is known on this machine; is it in the cluster? systemctl status clusterd")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.client != nil && slices.Equal(endpoints, r.endpoints) {
		return r.client, nil
	}
	first := r.failures % len(endpoints)
	client, err := api.Dial(strings.Join(slices.Concat(endpoints[first:], endpoints[:first]), ","), r.TLS)
	r.client, r.endpoints = client, endpoints // the last one's connections end when they are idle
	return client, err
}

// leave gives up a client after a failure, unless another call has done so.
func (r *Relay) leave(client *api.Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if client != nil && client == r.client {
		client.Close()
		r.client = nil
		r.failures++
	}
}

// flusher sends at once what it is given.
type flusher struct{ w http.ResponseWriter }

func (f flusher) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, http.NewResponseController(f.w).Flush()
}
