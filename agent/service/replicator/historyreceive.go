package replicator

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/registry/volume/space"
)

const offerBytesMax = 1 << 20

// incomingDir confines a stream of the history, so that only whole snapshots appear there.
func (k *layout) incomingDir() string { return filepath.Join(k.dir, "incoming") }

// takeOffer reads the request before it takes the dataset's lock.
func (k *replicator) takeOffer(w http.ResponseWriter, r *http.Request) {
	var o offer
	if err := json.NewDecoder(io.LimitReader(r.Body, offerBytesMax)).Decode(&o); err != nil {
		http.Error(w, "the list of snapshots: "+err.Error(), http.StatusBadRequest)
		return
	}
	role := (*registry.Dataset).GetStandbys
	if o.Dropped {
		role = (*registry.Dataset).GetDropped
	}
	k.fromPrimaryTo(role, func(d *dataset) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { answerOffer(w, o, d.history, d.scrubber) }
	})(w, r)
}

// answerOffer tells the primary which snapshots this machine wants, and whether its replica is damaged.
// The lock is held.
func answerOffer(w http.ResponseWriter, o offer, h *snapshotHistory, s *scrubber) {
	answer, err := h.followOffer(o)
	if err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	s.checkAsSuccessor(o.Successor)
	answer.Damaged = h.historyStore.ledger.Damage != ""
	_ = json.NewEncoder(w).Encode(answer) // an error means that the primary is gone
}

func (h *snapshotHistory) followOffer(o offer) (answer offerAnswer, err error) {
	own, err := h.readHistory()
	if err != nil {
		return answer, err
	}
	obsolete := o.Obsolete(own, o.Dropped)
	if err := h.historyStore.deleteFromHistory(obsolete...); err != nil {
		return answer, err
	}
	own = slices.DeleteFunc(own, func(s history.Snapshot) bool { return slices.Contains(obsolete, s) })
	all := o.With(own)
	// Its own further snapshots may displace some. After a merge, the primary too keeps more than the limits.
	beyondLimits := history.Expired(o.With(nil), time.Now(), true)
	expired := slices.DeleteFunc(history.Expired(all, time.Now(), true), func(s history.Snapshot) bool {
		return slices.Contains(beyondLimits, s)
	})
	answer.HasMore = len(all) > len(o.Has)
	h.historyStore.ledger.Deleted = o.Deleted
	h.historyStore.ledger.Complete = o.Complete
	for _, name := range o.Has {
		s, isName := history.Parse(name) // a later release may have further kinds
		isSound := !slices.Contains(h.historyStore.ledger.Damaged, name) &&
			!slices.Contains(h.historyStore.ledger.Unshared, name)
		reply := history.Wants
		switch {
		case slices.Contains(own, s) && isSound:
			reply = history.Has
		case !isName, o.Dropped, slices.Contains(expired, s):
			reply = history.Declines
		case h.lacksSpaceFor(s, all):
			reply = history.Declines
		}
		answer.Replies = append(answer.Replies, reply)
		h.historyStore.ledger.Complete = h.historyStore.ledger.Complete && slices.Contains(own, s)
	}
	if h.historyStore.saveLedger(); len(obsolete) == 0 {
		return answer, nil
	}
	hook.Signal(h.wake)
	return answer, h.expire()
}

// lacksSpaceFor says that a standby would delete one of the sorted snapshots again if it got it.
func (h *snapshotHistory) lacksSpaceFor(s history.Snapshot, all []history.Snapshot) bool {
	p := h.replicator.pressure.Load()
	if p == nil {
		return false
	}
	return slices.Contains(p.thinned, h.historyPath(s)) || p.short && slices.Contains(space.Expendable(all), s)
}

// receiveHistory takes a snapshot of the history. It replaces one of that name only once it is whole.
func (h *snapshotHistory) receiveHistory(w http.ResponseWriter, r *http.Request) {
	s, isName := history.Parse(r.URL.Query().Get("snapshot"))
	base := h.path(registry.ParseSnapshotID(r.URL.Query().Get("base")))
	refusal := h.replicator.problem()
	switch {
	case !isName:
		refusal = errors.New("that is not the name of a snapshot")
	case h.abortReceiving != nil: // the primary has given that stream up
		h.abortReceiving()
		refusal = errors.New("it is still ending an earlier stream")
	case !exists(base):
		refusal = errors.New("it no longer has the snapshot's parent")
	case refusal == nil:
		refusal = errors.Join(h.historyStore.clearIncoming(), os.MkdirAll(h.incomingDir(), 0o700),
			os.MkdirAll(h.historyDir(), 0o700))
	}
	if refusal != nil {
		http.Error(w, refusal.Error(), http.StatusConflict)
		return
	}
	defer h.historyStore.pin(func() {}, base)()
	arrived := filepath.Join(h.incomingDir(), s.String())
	err := h.receiver.readStream(arrived, &h.abortReceiving, w, r)
	if err == nil && exists(h.historyPath(s)) {
		err = h.historyStore.deleteFromHistory(s)
	}
	if err == nil {
		err = h.host.Snapshot(arrived, h.historyPath(s)) // a read-only subvolume can't be moved to another directory
	}
	if err = cmp.Or(err, h.historyStore.clearIncoming()); err != nil {
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
	}
}
