package replicator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/service/replicator/protocol"
	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry"
)

// standbyKeeps is how many snapshots a standby has. After an election, one of them is usually
// known to the other standbys, too.
const standbyKeeps = 3

// peerServer answers other replicators.
func (k *replicator) peerServer() *http.Server {
	routes := http.NewServeMux()
	routes.HandleFunc("POST /datasets/{name}", k.fromPrimary((*dataset).answer))
	routes.HandleFunc("PUT /datasets/{name}", k.fromPrimary((*dataset).receive))
	routes.HandleFunc("POST /datasets/{name}/history", k.takeOffer)
	routes.HandleFunc("PUT /datasets/{name}/history", k.fromPrimary((*dataset).receiveHistory))
	routes.HandleFunc("POST /heartbeat", k.answerHeartbeat)
	routes.HandleFunc(confirm.Pattern, k.answerConfirm)
	routes.HandleFunc(confirm.CheckPattern, k.answerConfirm)
	return &http.Server{Handler: routes, ReadHeaderTimeout: answerMax, IdleTimeout: stallMax, ErrorLog: slog.NewLogLogger(k.log.Handler(), slog.LevelDebug)}
}

// fromPrimary admits only the primary of the term that this machine stands by in. The handler is
// called with the dataset's lock.
func (k *replicator) fromPrimary(handle func(*dataset, http.ResponseWriter, *http.Request)) http.HandlerFunc {
	return k.fromPrimaryTo((*registry.Dataset).GetStandbys, handle)
}

// fromPrimaryTo is fromPrimary for the machines that have a role in the order.
func (k *replicator) fromPrimaryTo(role func(*registry.Dataset) []string, handle func(*dataset, http.ResponseWriter, *http.Request)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		d := k.find(r.PathValue("name"))
		if d == nil {
			http.Error(w, errOtherOrder.Error(), http.StatusForbidden)
			return
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		sender := protocol.Sender{Machine: k.host.Peers.Caller(r), Term: r.URL.Query().Get("term")}
		switch o := d.order; {
		case !sender.IsPrimaryIn(o.Dataset) || !slices.Contains(role(o.Dataset), k.machine):
			http.Error(w, errOtherOrder.Error(), http.StatusForbidden)
		case d.failed != nil:
			w.Header().Set(lineHeader, d.line().String())
			http.Error(w, d.failed.Error(), http.StatusConflict)
		case d.streams == nil:
			http.Error(w, errOtherOrder.Error(), http.StatusForbidden)
		default:
			k.announceHoles(w)
			handle(d, w, r)
			d.askedAt = time.Now()
		}
	}
}

// answer lists the snapshots.
func (d *dataset) answer(w http.ResponseWriter, r *http.Request) {
	// Someone may have deleted them, which no stream of an idle dataset would show.
	d.snapshots = slices.DeleteFunc(d.snapshots, func(id registry.SnapshotID) bool { return !exists(d.path(id)) })
	w.Header().Set(lineHeader, d.line().String())
	d.descent.answered = d.newest()
	d.pruneIfFull()
	if current := r.URL.Query().Get("current"); current != "" && current == d.newest().String() {
		d.takenAt = d.age.sentAfter()
		d.noteSeen()
	} else if err := d.replicator.refusalOf(r); err != nil {
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
		return
	}
	for _, id := range d.snapshots[max(len(d.snapshots)-10*standbyKeeps, 0):] {
		fmt.Fprintln(w, id)
	}
}

// noteSeen stores that the primary has found this copy current in the present boot. A disk that is
// reverted later comes back with the ID of an earlier boot.
func (d *dataset) noteSeen() {
	next := proto.CloneOf(d.state)
	next.SeenBoot = d.host.BootID
	if err := d.save(next); err != nil {
		d.replicator.log.Warn("proof of a current copy not stored", "dataset", d.name, "error", err)
	}
}

// pruneIfFull deletes the older snapshots, which may hold on to deleted data. Otherwise only a later
// stream would, and a full pool takes none. After a change of primary, they may be needed as parents.
func (d *dataset) pruneIfFull() {
	if d.replicator.problem() == nil || d.abortReceiving != nil || d.newest().Term().Compare(d.order.Term) != 0 {
		return
	}
	if err := d.prune(nil); err != nil {
		d.replicator.log.Warn("old snapshots not deleted", "dataset", d.name, "error", err)
	}
}

// receive takes a snapshot. Until all of it is on the disk, the one before counts.
func (d *dataset) receive(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	id, known := registry.ParseSnapshotID(query.Get("snapshot")), registry.ParseSnapshotID(query.Get("known"))
	age, ageErr := time.ParseDuration(query.Get("age"))
	at, newest := d.age.sentAfter().Add(-age), d.newest()
	refusal := protocol.Offer{Snapshot: id, Known: known}.Check(d.order.Term, newest, d.descent.answered)
	switch {
	case d.abortReceiving != nil: // the primary has given that stream up
		d.abortReceiving()
		http.Error(w, "it is still ending an earlier stream", http.StatusConflict)
		return
	case refusal != nil:
		http.Error(w, refusal.Error(), http.StatusConflict)
		return
	case ageErr != nil: // the copy would pass for a current one
		http.Error(w, "the snapshot's age: "+ageErr.Error(), http.StatusBadRequest)
		return
	}
	err := d.markIncomplete(id)
	if err == nil {
		err = d.readStream(d.path(id), &d.abortReceiving, w, r)
	}
	if err == nil {
		err = d.keepUnlessAncestor(newest, id, known)
	}
	if err == nil {
		err = d.markComplete(at)
	}
	if err = errors.Join(err, d.scan()); err != nil {
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		return
	}
	if d.takenAt = at; newest.Term().Compare(id.Term()) != 0 {
		hook.Signal(d.wake)
	}
	if query.Has("whole") {
		d.noteRenewed()
	}
	if err := d.prune(d.snapshots[max(len(d.snapshots)-standbyKeeps, 0):]); err != nil {
		d.replicator.log.Warn("old snapshots not deleted", "dataset", d.name, "error", err)
	}
}

// readStream gives up the dataset's lock meanwhile. A new order ends the stream, and waits for
// this function. Until it returns, abort is set.
func (d *dataset) readStream(path string, abort *func(), w http.ResponseWriter, r *http.Request) error {
	streams := d.streams
	streams.ended.Add(1)
	defer streams.ended.Done()
	ctx, stop := context.WithCancelCause(streams.ctx)
	cancel := func() { stop(nil) }
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = http.NewResponseController(w).SetReadDeadline(time.Now()) })() // fails only if the connection has ended
	*abort = cancel
	d.mu.Unlock()
	err := d.host.Receive(ctx, filepath.Dir(path), &spaceReader{from: r.Body, pool: d.replicator.pool, full: stop, unchecked: -advanceFor(r)})
	d.mu.Lock()
	if *abort = nil; err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	if info, err := d.host.Stat(path); err != nil || !info.ReadOnly {
		return errors.New("the stream did not contain the whole snapshot")
	}
	return nil
}

// spaceReader ends a stream before it fills the pool, in which units may have their volumes.
type spaceReader struct {
	from      io.Reader
	pool      host.Pool
	full      func(error)
	unchecked int
}

func (r *spaceReader) Read(p []byte) (int, error) {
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
