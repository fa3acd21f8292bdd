package replicator

import (
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/protocol"
	"github.com/clusterd/clusterd/registry"
)

const (
	// roundsSilentMax is how long a primary counts as heard without a round. Heartbeats go on when its disk hangs.
	roundsSilentMax = 3 * idleEvery
	// vouchEvery is how often a standby tells clusterd again that it hears the primary.
	vouchEvery = 10 * time.Second
	// heartbeatMax bounds a heartbeat's size.
	heartbeatMax = 1 << 20
)

// promise is what a standby has told the primary. It has a lock of its own, so that no heartbeat
// waits for a disk.
type promise struct {
	mu    sync.Mutex
	state protocol.Promise
	timer *time.Timer // wakes the dataset when time alone changes its report

	primaryHungMs int64  // of the last heartbeat that got a promise
	hungIn        string // the term of that heartbeat
}

// answerHeartbeat returns the datasets for which this machine promises not to be promoted.
func (k *replicator) answerHeartbeat(w http.ResponseWriter, r *http.Request) {
	var beats []beat
	if err := json.NewDecoder(io.LimitReader(r.Body, heartbeatMax)).Decode(&beats); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	promised, caller := []string{}, k.host.Peers.Caller(r)
	for _, b := range beats {
		if d := k.find(b.Dataset); d != nil && d.makePromise(caller, b) {
			promised = append(promised, b.Dataset)
		}
	}
	if hungFor := k.diskWatch.hungFor(); hungFor > 0 {
		w.Header().Set(hungHeader, hungFor.String())
	}
	_ = json.NewEncoder(w).Encode(promised) // an error means that the caller is gone
}

// makePromise reads the order under the promise's lock. So a report of a later term either counts
// this promise, or the promise is not made.
func (d *dataset) makePromise(caller string, b beat) bool {
	p := &d.promise
	p.mu.Lock()
	defer p.mu.Unlock()
	heartbeat := protocol.Heartbeat{Sender: protocol.Sender{Machine: caller, Term: b.Term}, Idle: b.Idle}
	promised := p.state.Renew(d.next.Load().Dataset, d.replicator.machine, heartbeat, time.Now())
	if promised {
		p.primaryHungMs = b.HungMs
		p.hungIn = b.Term
	}
	if promised && !b.Idle {
		p.timer.Reset(protocol.HearsFor)
	}
	return promised
}

// lastPromise includes a promise that an earlier process may have made. The dataset's lock is held.
func (d *dataset) lastPromise(o order) protocol.Promise {
	p := &d.promise
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Inherit(o.Dataset, d.ownReplica(), d.replicator.started)
	return p.state
}

// noteStoredTerm is called after each order. The dataset's lock is held.
func (d *dataset) noteStoredTerm() {
	p := &d.promise
	p.mu.Lock()
	defer p.mu.Unlock()
	if d.loaded {
		p.state.Stored = d.state.Term
	}
}

// reportPromise tells the leader whether the primary is heard, or may still run. The dataset's lock is held.
func (d *dataset) reportPromise(r *registry.DatasetReplica) {
	reportRelease(r)
	if !d.order.InElection() {
		getsRounds := d.receiver.abortReceiving != nil || time.Since(d.receiver.askedAt) < roundsSilentMax
		r.HearsPrimary = d.promise.hearsUnits() && getsRounds
		return
	}
	r.PrimaryHungMs = d.promise.primaryHungMsIn(r.PrimaryTerm)
	bindsFor := d.lastPromise(d.order).BindsFor(time.Now())
	r.Promised = bindsFor > 0
	if r.Promised {
		d.promise.timer.Reset(bindsFor)
	}
}

// vouchesUntil is when clusterd takes back that the primary is heard, unless another report follows.
// It changes seldom, since each change wakes clusterd.
func vouchesUntil() time.Time { return time.Now().Truncate(vouchEvery).Add(2 * vouchEvery) }

func (p *promise) hearsUnits() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.HearsUnits(time.Now())
}

// primaryHungMsIn returns for how long the disk of a term's primary had hung at its last heartbeat.
func (p *promise) primaryHungMsIn(term *registry.Term) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if term == nil || p.hungIn != protocol.TermText(term) {
		return 0
	}
	return p.primaryHungMs
}
