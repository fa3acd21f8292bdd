package keeper

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/volume/replica/pool"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
)

// standbyKeeps is how many snapshots a standby has. After an election, one of them is usually
// known to the other standbys, too.
const standbyKeeps = 3

// serve answers holders until ctx ends.
func (k *keeper) serve(ctx context.Context, l net.Listener) {
	routes := http.NewServeMux()
	routes.HandleFunc("POST /datasets/{name}", k.fromHolder((*dataset).answer))
	routes.HandleFunc("PUT /datasets/{name}", k.fromHolder((*dataset).receive))
	server := http.Server{Handler: routes, ReadHeaderTimeout: answerMax, IdleTimeout: stallMax, ErrorLog: slog.NewLogLogger(k.log.Handler(), slog.LevelDebug)}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	config := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		own, err := k.pki.Machine() // read anew, because clusterd renews it
		if err != nil {
			return nil, err
		}
		return own.ServerTLS(pki.Machine, pki.Control), nil
	}}
	_ = server.Serve(tls.NewListener(l, config)) // it ends with ctx
}

// fromHolder admits only the holder of the term that this machine stands by in. The handler is
// called with the dataset's lock.
func (k *keeper) fromHolder(handle func(*dataset, http.ResponseWriter, *http.Request)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		d := k.find(r.PathValue("name"))
		if d == nil {
			http.Error(w, errOtherOrder.Error(), http.StatusForbidden)
			return
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		switch o := d.order; {
		case o.GetHolder() != nameOf(r.TLS) || termText(o.GetTerm()) != r.URL.Query().Get("term") || !slices.Contains(o.GetStandbys(), k.machine):
			http.Error(w, errOtherOrder.Error(), http.StatusForbidden)
		case d.failed != nil:
			http.Error(w, d.failed.Error(), http.StatusConflict)
		case d.streams == nil:
			http.Error(w, errOtherOrder.Error(), http.StatusForbidden)
		default:
			handle(d, w, r)
		}
	}
}

// answer lists the snapshots.
func (d *dataset) answer(w http.ResponseWriter, r *http.Request) {
	d.pruneIfFull()
	if current := r.URL.Query().Get("current"); current != "" && current == d.newest().String() {
		d.takenAt = time.Now()
	} else if err := d.keeper.problem(); err != nil {
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
		return
	}
	for _, id := range d.snapshots[max(len(d.snapshots)-10*standbyKeeps, 0):] {
		fmt.Fprintln(w, id)
	}
}

// pruneIfFull deletes the older snapshots, which may hold on to deleted data. Otherwise only a later
// stream would, and a full pool takes none. After a change of holder, they may be needed as parents.
func (d *dataset) pruneIfFull() {
	if d.keeper.problem() == nil || d.abortReceiving != nil || d.newest().Term().Compare(d.order.Term) != 0 {
		return
	}
	if err := d.prune(nil); err != nil {
		d.keeper.log.Warn("old snapshots not deleted", "dataset", d.name, "error", err)
	}
}

// receive takes a snapshot. Until all of it is on the disk, the one before counts.
func (d *dataset) receive(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	id, known := registry.ParseSnapshotID(query.Get("snapshot")), registry.ParseSnapshotID(query.Get("known"))
	age, ageErr := time.ParseDuration(query.Get("age"))
	at, newest := time.Now().Add(-age), d.newest()
	switch {
	case d.abortReceiving != nil: // the holder has given that stream up
		d.abortReceiving()
		http.Error(w, "it is still ending an earlier stream", http.StatusConflict)
		return
	case id.Term().Compare(d.order.Term) != 0 || id.Compare(newest) <= 0:
		http.Error(w, "it has a newer snapshot than the holder", http.StatusConflict)
		return
	case ageErr != nil: // the copy would pass for a current one
		http.Error(w, "the snapshot's age: "+ageErr.Error(), http.StatusBadRequest)
		return
	}
	var err error
	if newest != known && !precedes(newest, d.order.Origin) {
		err = d.keep(newest)
	}
	if err == nil {
		err = d.markIncomplete(id)
	}
	if err == nil {
		err = d.readStream(id, w, r)
	}
	if err == nil {
		err = d.markIncomplete(registry.SnapshotID{})
	}
	if err = errors.Join(err, d.scan()); err != nil {
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		return
	}
	if d.takenAt = at; newest.Term().Compare(id.Term()) != 0 {
		hook.Signal(d.wake)
	}
	if err := d.prune(d.snapshots[max(len(d.snapshots)-standbyKeeps, 0):]); err != nil {
		d.keeper.log.Warn("old snapshots not deleted", "dataset", d.name, "error", err)
	}
}

// readStream gives up the dataset's lock meanwhile. A new order ends the stream, and waits for
// this function.
func (d *dataset) readStream(id registry.SnapshotID, w http.ResponseWriter, r *http.Request) error {
	streams := d.streams
	streams.ended.Add(1)
	defer streams.ended.Done()
	ctx, stop := context.WithCancelCause(streams.ctx)
	cancel := func() { stop(nil) }
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = http.NewResponseController(w).SetReadDeadline(time.Now()) })() // fails only if the connection has ended
	d.abortReceiving = cancel
	d.mu.Unlock()
	err := pool.Receive(ctx, d.snapshotDir(), &roomReader{from: r.Body, pool: d.keeper.pool, full: stop})
	d.mu.Lock()
	if d.abortReceiving = nil; err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	if info, err := pool.Stat(d.path(id)); err != nil || !info.ReadOnly {
		return errors.New("the stream did not contain the whole snapshot")
	}
	return nil
}

// roomReader ends a stream before it fills the pool, in which units may have their volumes.
type roomReader struct {
	from      io.Reader
	pool      *pool.Pool
	full      func(error)
	unchecked int
}

func (r *roomReader) Read(p []byte) (int, error) {
	const checkEveryBytes = 32 << 20
	if r.unchecked >= checkEveryBytes {
		r.unchecked = 0
		if err := r.pool.Reserve(0); err != nil {
			r.full(err)
			return 0, err
		}
	}
	n, err := r.from.Read(p)
	r.unchecked += n
	return n, err
}
