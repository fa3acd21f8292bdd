package replicator

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// offerEvery is how often the primary compares snapshots with a machine if it has no news, and
	// how long a standby may lack one before that is reported.
	offerEvery = time.Minute
	// offerAttempts is how many failures hold up a move. The snapshots then stay on the former primary.
	offerAttempts = 3
	// renewEvery spaces the whole streams to a standby that stays damaged.
	renewEvery = 10 * time.Minute
)

// historySender copies the primary's history to the other machines. It offers them the list of its
// snapshots, and sends those that they want.
type historySender struct {
	*datasetEnv
	layout
	dataset      datasetView
	historyStore *historyStore
	sender       roundSender

	// The dataset's lock guards these.
	followers   map[string]*follower // by machine
	followersOf *streams             // under which the followers have answered
}

// offer begins an exchange about the history, which runs beside the rounds on its own connection.
type offer struct {
	history.Offer
	Complete  bool `json:"complete"`
	Dropped   bool `json:"dropped"`
	Successor bool `json:"successor"` // the machine is to check its copy first
}

type offerAnswer struct {
	Replies []history.Reply `json:"replies"`
	HasMore bool            `json:"hasMore"`
	Damaged bool            `json:"damaged"` // its present data
}

// occasion is the state for which an offer was made.
type occasion struct {
	order   *registry.Dataset
	version int
}

// follower is what the primary knows of another machine's history. The dataset's lock guards it.
type follower struct {
	busy       bool
	offered    occasion
	nextAt     time.Time
	answer     *offerAnswer // nil: it has not answered under these streams
	lacksSince time.Time
	problem    error
	failures   int // in a row
	renewalAt  time.Time
}

func (f *follower) isDamaged() bool { return f != nil && f.answer != nil && f.answer.Damaged }

func (h *historySender) occasion() occasion {
	return occasion{h.dataset.appliedOrder().Dataset, h.historyStore.ledger.version}
}

// tendFollowers begins the exchanges that are due. Only run calls it.
func (h *historySender) tendFollowers() {
	h.mu.Lock()
	defer h.mu.Unlock()
	o := h.dataset.appliedOrder()
	streams := h.sender.currentStreams()
	if h.followersOf != streams {
		h.followersOf, h.followers = streams, map[string]*follower{}
	}
	if !h.dataset.isServing() || streams == nil || o.Phase != registry.DatasetPhase_DATASET_SERVING {
		return
	}
	for _, id := range slices.Concat(o.Standbys, o.Dropped) {
		if h.followers[id] == nil {
			h.followers[id] = &follower{}
		}
		f := h.followers[id]
		due := f.offered != h.occasion() || !time.Now().Before(f.nextAt)
		if due && !f.busy && h.canOffer(id) {
			f.busy, f.offered = true, h.occasion()
			p := h.replicator.newPeer(id, h.name, o.Term, func() string {
				return h.next.Load().GetAddresses()[id]
			})
			streams.ended.Go(func() { h.updateFollower(streams.ctx, p, f) })
		}
	}
}

// canOffer lets a standby's present data go first, unless that fails: the cause may be damage.
func (h *historySender) canOffer(id string) bool {
	if s := h.sender.standbyOf(id); s != nil {
		return s.has.Term().Compare(h.dataset.appliedOrder().Term) == 0 || s.problem != nil
	}
	return h.dataset.appliedOrder().Addresses[id] != "" // a removed machine has none
}

func (h *historySender) updateFollower(ctx context.Context, p *peer, f *follower) {
	h.host.Yield(h.name + " history to " + p.machine)
	defer p.close()
	defer hook.Signal(h.wake)
	began := time.Now()
	o, replies, err := h.makeOffer(ctx, p, f)
	if err == nil && slices.Contains(replies, history.Wants) {
		err = h.sendWanted(ctx, p, f, o, replies)
		_, _, confirmed := h.makeOffer(ctx, p, f)
		err = cmp.Or(err, confirmed)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	pause := offerEvery
	switch {
	case err == nil:
		f.failures, f.problem = 0, nil
	case f.failures+1 < offerAttempts:
		f.failures, f.problem, pause = f.failures+1, err, roundEvery/2
	default:
		f.failures, f.problem, pause = f.failures+1, err, max(pause, 10*time.Since(began))
	}
	if f.isDamaged() {
		pause = roundEvery / 2
	}
	f.busy, f.nextAt = false, time.Now().Add(pause)
}

// makeOffer returns no replies for a machine that must not be sent snapshots now.
func (h *historySender) makeOffer(ctx context.Context, p *peer, f *follower) (history.Offer, []history.Reply, error) {
	h.mu.Lock()
	all, err := h.readHistory()
	o := offer{Complete: h.historyStore.ledger.Complete, Dropped: h.sender.standbyOf(p.machine) == nil,
		Successor: h.dataset.appliedOrder().Successor == p.machine}
	o.Deleted = h.historyStore.ledger.Deleted
	o.Has = slices.DeleteFunc(history.Names(all), func(name string) bool {
		return slices.Contains(h.historyStore.ledger.Damaged, name) || slices.Contains(o.Deleted, name)
	})
	h.mu.Unlock()
	if err != nil {
		return o.Offer, nil, err
	}
	answer, err := p.offer(ctx, o)
	if err != nil {
		return o.Offer, nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if f.answer = &answer; !slices.Contains(answer.Replies, history.Wants) {
		f.lacksSince = time.Time{}
	} else if f.lacksSince.IsZero() {
		f.lacksSince = time.Now()
	}
	h.judgeComplete()
	if s := h.sender.standbyOf(p.machine); s == nil {
		return o.Offer, nil, nil
	} else if answer.Damaged {
		h.renew(s, f)
		return o.Offer, nil, nil
	}
	return o.Offer, slices.Clone(answer.Replies), nil
}

func (p *peer) offer(ctx context.Context, o offer) (answer offerAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax+successorCheckMax)
	defer cancel()
	body, err := json.Marshal(o)
	if err != nil {
		return answer, err
	}
	text, err := p.below("history").call(ctx, http.MethodPost, url.Values{}, bytes.NewReader(body))
	if err == nil && (json.Unmarshal([]byte(text), &answer) != nil || len(answer.Replies) != len(o.Has)) {
		err = errors.New("its list of snapshots can't be read")
	}
	return answer, err
}

// below returns the same connection for the requests at a longer path.
func (p *peer) below(path string) *peer {
	return &peer{machine: p.machine, dataset: p.dataset + "/" + path, term: p.term, client: p.client, holes: p.holes}
}

// judgeComplete keeps its last result while a machine is silent, as the former primary is after a failover.
func (h *historySender) judgeComplete() {
	complete := true
	for _, id := range slices.Concat(h.dataset.appliedOrder().Standbys, h.dataset.appliedOrder().Dropped) {
		if f := h.followers[id]; f == nil || f.answer == nil {
			complete = complete && h.historyStore.ledger.Complete
		} else if f.answer.HasMore {
			complete = false
		}
	}
	if complete != h.historyStore.ledger.Complete {
		h.historyStore.ledger.Complete = complete
		h.historyStore.ledger.version++
	}
	h.historyStore.saveLedger()
}

// renew makes the next round send all data, beside the standby's damaged copy.
func (h *historySender) renew(s *standby, f *follower) {
	if s.sending != s.has && s.whole == s.sending && s.problem == nil { // it is on its way
		f.renewalAt = time.Now()
	}
	if h.historyStore.ledger.Damage == "" && time.Since(f.renewalAt) >= renewEvery {
		s.needsWhole, f.renewalAt = true, time.Now()
		hook.Signal(s.wake)
	}
}

// sendWanted sends the newest first, each as the difference to the next newer one. So they share
// their data with each other and with the present copy, as they do here.
func (h *historySender) sendWanted(ctx context.Context, p *peer, f *follower, o history.Offer, replies []history.Reply) (failed error) {
	for i, name := range slices.Backward(o.Has) {
		if replies[i] != history.Wants {
			continue
		}
		if err := h.awaitRound(ctx, p.machine); err != nil {
			return err
		}
		older, newer := o.Neighbors(i, replies, func(other string) bool { return h.shareVolume(name, other) })
		err := h.sendSnapshot(ctx, p, name, older, newer, false)
		if errors.Is(err, errNotApplied) && older+newer != "" { // its snapshots of those names may be of another origin
			err = h.sendSnapshot(ctx, p, name, "", "", false)
		}
		if errors.Is(err, errNotApplied) && f.failures == offerAttempts-1 { // some versions of btrfs can't apply every increment
			err = h.sendSnapshot(ctx, p, name, "", "", true)
		}
		if err == nil {
			replies[i] = history.Has
		}
		failed = cmp.Or(failed, err) // one that can't be sent must not hold up the others
	}
	return failed
}

// shareVolume is false for snapshots of two datasets that were merged later.
func (h *historySender) shareVolume(one, other string) bool {
	found, _ := os.ReadDir(h.pathOf(one)) // sending it reports the error
	return slices.ContainsFunc(found, func(e os.DirEntry) bool {
		return e.Name()[0] != '.' && exists(filepath.Join(h.pathOf(other), e.Name()))
	})
}

// awaitRound returns once a standby's copy is newer than the history. Data that came with a
// snapshot before it came with a round would be stored twice.
func (h *historySender) awaitRound(ctx context.Context, id string) error {
	h.mu.Lock()
	s := h.sender.standbyOf(id)
	addedAt := h.historyStore.ledger.addedAt
	h.mu.Unlock()
	for pause := 10 * time.Millisecond; ctx.Err() == nil; pause = min(pause*3/2, roundEvery) {
		h.mu.Lock()
		current, problem := s.currentAt.After(addedAt), s.problem
		h.mu.Unlock()
		if current || problem != nil {
			return problem
		}
		hook.Signal(s.wake)
		backoff.Sleep(ctx, pause)
	}
	return ctx.Err()
}

func (h *historySender) sendSnapshot(ctx context.Context, p *peer, name, older, newer string, whole bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	query, parent, sources := url.Values{"snapshot": {name}}, h.pathOf(newer), []string{}
	if older != "" {
		sources = append(sources, h.pathOf(older))
	}
	h.mu.Lock()
	if base := h.sender.standbyOf(p.machine).has; newer == "" && !whole {
		parent = h.path(base)
		query.Set("base", base.String())
	}
	unpin := h.historyStore.pin(cancel, append(sources, parent, h.pathOf(name))...)
	h.mu.Unlock()
	err := p.below("history").put(ctx, query, func(ctx context.Context, w io.Writer) error {
		return h.host.Send(ctx, h.pathOf(name), parent, w, sources...)
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	unpin()
	return errors.Join(err, h.historyStore.finishDeletions(), h.sender.pruneSent())
}

// reportFollowers adds missing snapshots to the primary's report, and holds a move back until the
// successor has checked its copy and has the history. The lock is held.
func (h *historySender) reportFollowers(r *registry.DatasetReplica) {
	for _, id := range h.dataset.appliedOrder().Standbys {
		f := h.followers[id]
		if f == nil || f.lacksSince.IsZero() || time.Since(f.lacksSince) < offerEvery {
			continue
		}
		if r.MissingSnapshots == nil {
			r.MissingSnapshots = map[string]string{}
		}
		lacked := slices.DeleteFunc(slices.Clone(f.answer.Replies), func(reply history.Reply) bool { return reply != history.Wants })
		r.MissingSnapshots[id] = fmt.Sprintf("lacks %d of %d snapshots: %v", len(lacked), len(f.answer.Replies), cmp.Or(f.problem, errors.New("they are being sent")))
	}
	if h.dataset.appliedOrder().Phase == registry.DatasetPhase_DATASET_SERVING &&
		!h.followers[r.CaughtUp].maySucceed(h.occasion()) {
		r.CaughtUp = ""
	}
}

func (f *follower) maySucceed(now occasion) bool {
	if f == nil || f.busy || f.isDamaged() {
		return false
	}
	return f.offered == now && (f.failures == 0 || f.failures >= offerAttempts)
}
