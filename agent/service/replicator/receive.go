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

// receiver is a standby's side of replication. It answers the primary's rounds, and stores their snapshots.
type receiver struct {
	*datasetEnv
	layout
	dataset *dataset

	// The dataset's lock guards these.
	abortReceiving func()    // ends the stream that is arriving; nil: there is none
	askedAt        time.Time // when the primary last made a request
}

// peerServer answers other replicators.
func (k *replicator) peerServer() *http.Server {
	routes := http.NewServeMux()
	routes.HandleFunc("POST /datasets/{name}", k.fromPrimary(func(d *dataset) http.HandlerFunc {
		return d.receiver.answer
	}))
	routes.HandleFunc("PUT /datasets/{name}", k.fromPrimary(func(d *dataset) http.HandlerFunc {
		return d.receiver.receive
	}))
	routes.HandleFunc("POST /datasets/{name}/history", k.takeOffer)
	routes.HandleFunc("PUT /datasets/{name}/history", k.fromPrimary(func(d *dataset) http.HandlerFunc {
		return d.history.receiveHistory
	}))
	routes.HandleFunc("POST /heartbeat", k.answerHeartbeat)
	routes.HandleFunc(confirm.Pattern, k.answerConfirm)
	routes.HandleFunc(confirm.CheckPattern, k.answerConfirm)
	return &http.Server{Handler: routes, ReadHeaderTimeout: answerMax, IdleTimeout: stallMax,
		ErrorLog: slog.NewLogLogger(k.log.Handler(), slog.LevelDebug)}
}

// fromPrimary admits only the primary of the term that this machine stands by in. The handler is
// called with the dataset's lock.
func (k *replicator) fromPrimary(handlerOf func(*dataset) http.HandlerFunc) http.HandlerFunc {
	return k.fromPrimaryTo((*registry.Dataset).GetStandbys, handlerOf)
}

// fromPrimaryTo is fromPrimary for the machines that have a role in the order.
func (k *replicator) fromPrimaryTo(
	role func(*registry.Dataset) []string, handlerOf func(*dataset) http.HandlerFunc,
) http.HandlerFunc {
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
			handlerOf(d)(w, r)
			d.receiver.askedAt = time.Now()
		}
	}
}

// answer lists the snapshots.
func (rcv *receiver) answer(w http.ResponseWriter, r *http.Request) {
	// Someone may have deleted them, which no stream of an idle dataset would show.
	rcv.dataset.snapshots = slices.DeleteFunc(rcv.dataset.snapshots, func(id registry.SnapshotID) bool {
		return !exists(rcv.path(id))
	})
	w.Header().Set(lineHeader, rcv.dataset.line().String())
	rcv.dataset.descent.answered = rcv.dataset.newest()
	rcv.pruneIfFull()
	if current := r.URL.Query().Get("current"); current != "" && current == rcv.dataset.newest().String() {
		rcv.dataset.takenAt = rcv.dataset.age.sentAfter()
		rcv.noteSeen()
	} else if err := rcv.replicator.refusalOf(r); err != nil {
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
		return
	}
	for _, id := range rcv.dataset.snapshots[max(len(rcv.dataset.snapshots)-10*standbyKeeps, 0):] {
		fmt.Fprintln(w, id)
	}
}

// noteSeen stores that the primary has found this copy current in the present boot. A disk that is
// reverted later comes back with the ID of an earlier boot.
func (rcv *receiver) noteSeen() {
	next := proto.CloneOf(rcv.dataset.state)
	next.SeenBoot = rcv.host.BootID
	if err := rcv.dataset.save(next); err != nil {
		rcv.replicator.log.Warn("proof of a current copy not stored", "dataset", rcv.name, "error", err)
	}
}

// pruneIfFull deletes the older snapshots, which may hold on to deleted data. Otherwise only a later
// stream would, and a full pool takes none. After a change of primary, they may be needed as parents.
func (rcv *receiver) pruneIfFull() {
	if rcv.replicator.problem() == nil || rcv.abortReceiving != nil ||
		rcv.dataset.newest().Term().Compare(rcv.dataset.order.Term) != 0 {
		return
	}
	if err := rcv.dataset.prune(nil); err != nil {
		rcv.replicator.log.Warn("old snapshots not deleted", "dataset", rcv.name, "error", err)
	}
}

// receive takes a snapshot. Until all of it is on the disk, the one before counts.
func (rcv *receiver) receive(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	id := registry.ParseSnapshotID(query.Get("snapshot"))
	known := registry.ParseSnapshotID(query.Get("known"))
	age, ageErr := time.ParseDuration(query.Get("age"))
	at := rcv.dataset.age.sentAfter().Add(-age)
	newest := rcv.dataset.newest()
	refusal := protocol.Offer{Snapshot: id, Known: known}.Check(rcv.dataset.order.Term, newest,
		rcv.dataset.descent.answered)
	switch {
	case rcv.abortReceiving != nil: // the primary has given that stream up
		rcv.abortReceiving()
		http.Error(w, "it is still ending an earlier stream", http.StatusConflict)
		return
	case refusal != nil:
		http.Error(w, refusal.Error(), http.StatusConflict)
		return
	case ageErr != nil: // the copy would pass for a current one
		http.Error(w, "the snapshot's age: "+ageErr.Error(), http.StatusBadRequest)
		return
	}
	err := rcv.dataset.markIncomplete(id)
	if err == nil {
		err = rcv.readStream(rcv.path(id), &rcv.abortReceiving, w, r)
	}
	if err == nil {
		err = rcv.dataset.keepUnlessAncestor(newest, id, known)
	}
	if err == nil {
		err = rcv.dataset.markComplete(at)
	}
	if err = errors.Join(err, rcv.dataset.scan()); err != nil {
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		return
	}
	rcv.dataset.takenAt = at
	if newest.Term().Compare(id.Term()) != 0 {
		hook.Signal(rcv.wake)
	}
	if query.Has("whole") {
		rcv.dataset.scrubber.noteRenewed()
	}
	if err := rcv.dataset.prune(rcv.dataset.snapshots[max(len(rcv.dataset.snapshots)-standbyKeeps, 0):]); err != nil {
		rcv.replicator.log.Warn("old snapshots not deleted", "dataset", rcv.name, "error", err)
	}
}

// readStream gives up the dataset's lock meanwhile. A new order ends the stream, and waits for
// this function. Until it returns, abort is set.
func (rcv *receiver) readStream(path string, abort *func(), w http.ResponseWriter, r *http.Request) error {
	streams := rcv.dataset.streams
	streams.ended.Add(1)
	defer streams.ended.Done()
	ctx, stop := context.WithCancelCause(streams.ctx)
	cancel := func() { stop(nil) }
	defer cancel()
	// The deadline fails only if the connection has ended.
	defer context.AfterFunc(ctx, func() { _ = http.NewResponseController(w).SetReadDeadline(time.Now()) })()
	*abort = cancel
	rcv.mu.Unlock()
	err := rcv.host.Receive(ctx, filepath.Dir(path),
		&spaceReader{from: r.Body, pool: rcv.replicator.pool, full: stop, unchecked: -advanceFor(r)})
	rcv.mu.Lock()
	*abort = nil
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	if info, err := rcv.host.Stat(path); err != nil || !info.ReadOnly {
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
