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
)

const offerBytesMax = 1 << 20

// incomingDir confines a stream of the history, so that only whole snapshots appear there.
func (k *disk) incomingDir() string { return filepath.Join(k.dir, "incoming") }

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
	k.fromPrimaryTo(role, func(d *dataset, w http.ResponseWriter, _ *http.Request) {
		answer, err := d.followOffer(o)
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		d.checkAsSuccessor(o.Successor)
		answer.Damaged = d.ledger.Damage != ""
		_ = json.NewEncoder(w).Encode(answer) // an error means that the primary is gone
	})(w, r)
}

func (d *dataset) followOffer(o offer) (answer offerAnswer, err error) {
	own, err := d.readHistory()
	if err != nil {
		return answer, err
	}
	obsolete := o.Obsolete(own, o.Dropped)
	if err := d.deleteFromHistory(obsolete...); err != nil {
		return answer, err
	}
	own = slices.DeleteFunc(own, func(s history.Snapshot) bool { return slices.Contains(obsolete, s) })
	all := o.With(own)
	// Its own further snapshots may displace some. After a merge, the primary too keeps more than the limits.
	beyondLimits := history.Expired(o.With(nil), time.Now(), true)
	expired := slices.DeleteFunc(history.Expired(all, time.Now(), true), func(s history.Snapshot) bool { return slices.Contains(beyondLimits, s) })
	answer.HasMore = len(all) > len(o.Has)
	d.ledger.Deleted, d.ledger.Complete = o.Deleted, o.Complete
	for _, name := range o.Has {
		s, isName := history.Parse(name) // a later release may have further kinds
		isSound := !slices.Contains(d.ledger.Damaged, name) && !slices.Contains(d.ledger.Unshared, name)
		reply := history.Wants
		switch {
		case slices.Contains(own, s) && isSound:
			reply = history.Has
		case !isName, o.Dropped, slices.Contains(expired, s):
			reply = history.Declines
		case d.lacksSpaceFor(s, all):
			reply = history.Declines
		}
		answer.Replies = append(answer.Replies, reply)
		d.ledger.Complete = d.ledger.Complete && slices.Contains(own, s)
	}
	if d.saveLedger(); len(obsolete) == 0 {
		return answer, nil
	}
	hook.Signal(d.wake)
	return answer, d.expire()
}

// receiveHistory takes a snapshot of the history. It replaces one of that name only once it is whole.
func (d *dataset) receiveHistory(w http.ResponseWriter, r *http.Request) {
	s, isName := history.Parse(r.URL.Query().Get("snapshot"))
	base := d.path(registry.ParseSnapshotID(r.URL.Query().Get("base")))
	refusal := d.replicator.problem()
	switch {
	case !isName:
		refusal = errors.New("that is not the name of a snapshot")
	case d.history.abortReceiving != nil: // the primary has given that stream up
		d.history.abortReceiving()
		refusal = errors.New("it is still ending an earlier stream")
	case !exists(base):
		refusal = errors.New("it no longer has the snapshot's parent")
	case refusal == nil:
		refusal = errors.Join(d.clearIncoming(), os.MkdirAll(d.incomingDir(), 0o700), os.MkdirAll(d.historyDir(), 0o700))
	}
	if refusal != nil {
		http.Error(w, refusal.Error(), http.StatusConflict)
		return
	}
	defer d.pin(func() {}, base)()
	arrived := filepath.Join(d.incomingDir(), s.String())
	err := d.readStream(arrived, &d.history.abortReceiving, w, r)
	if err == nil && exists(d.historyPath(s)) {
		err = d.deleteFromHistory(s)
	}
	if err == nil {
		err = d.host.Snapshot(arrived, d.historyPath(s)) // a read-only subvolume can't be moved to another directory
	}
	if err = cmp.Or(err, d.clearIncoming()); err != nil {
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
	}
}

// clearIncoming deletes whatever a stream has made.
func (k *disk) clearIncoming() error {
	if !exists(k.incomingDir()) {
		return nil
	}
	found, _ := os.ReadDir(k.incomingDir()) // RemoveAll reports what stays
	for _, e := range found {
		if e.IsDir() { // a link could lead to any subvolume
			_ = k.host.Delete(filepath.Join(k.incomingDir(), e.Name()))
		}
	}
	return os.RemoveAll(k.incomingDir())
}
