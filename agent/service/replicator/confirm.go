package replicator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/service/replicator/protocol"
	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry"
)

// recheckEvery is how often a waiting answer looks for overdue standbys.
const recheckEvery = 250 * time.Millisecond

var (
	errNotServing = errors.New("this machine does not serve the volume at the moment")
	errNoLease    = errors.New("its primary has no lease")
)

// confirmer tells callers when the writes before their request are durable on the standbys. The ingress
// asks with a confirmation, and the leader with a barrier in the order; see barrier.go.
type confirmer struct {
	*datasetEnv
	layout
	dataset *dataset
	sender  *sender

	confirmations confirmations
	barriers      barriers
	stall         stallState
}

// confirmations are the requests to make all writes until then durable, which are numbered. The
// dataset's lock guards them.
type confirmations struct {
	protocol.Confirmations
	waiting int
	changed chan struct{} // closed when a waiting one should look again; nil: none does
}

func (c *confirmations) notify() {
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

func (k *replicator) answerConfirm(w http.ResponseWriter, r *http.Request) {
	call, err := confirm.Read(r)
	var result confirm.Result
	switch d := k.find(call.Dataset); {
	case d == nil || err != nil:
		err = errNotServing
	case call.Check:
		err = d.confirmer.checkConfirms(call.Stretch)
		d.confirmer.stall.noteCall(err)
	default:
		result, err = d.confirmer.confirm(r.Context(), call)
		d.confirmer.stall.noteCall(err)
	}
	confirm.Answer(w, result, err)
}

// checkConfirms says why the ingress should forward no write with confirm=always now.
func (cf *confirmer) checkConfirms(stretch uint64) error {
	if cf.replicator.diskWatch.hungFor() > 0 { // the lock may wait for the disk
		return errDiskHangs
	}
	cf.mu.Lock()
	defer cf.mu.Unlock()
	switch cf.confirmations.Judge(protocol.Request{Stretch: stretch}) {
	case protocol.Lost:
		return confirm.ErrLost
	case protocol.NotServing:
		return errNotServing
	}
	return cf.pause()
}

// pause is [protocol.Confirmations.Pause] with the primary's own errors. The lock is held.
func (cf *confirmer) pause() error {
	return cmp.Or(cf.sender.sendProblem(), cf.confirmations.Pause(cf.sender.allProgress()))
}

// confirm returns once every standby that may be promoted has all writes from before the call.
func (cf *confirmer) confirm(ctx context.Context, call confirm.Call) (confirm.Result, error) {
	onStandby, err := cf.awaitStandbys(ctx, call)
	if err != nil || onStandby { // the round has made them durable here, and has shown that the term is open
		return confirm.Replicated, err
	}
	if err := cf.flush(); err != nil {
		return "", err
	}
	if !cf.dataset.hasLease() { // the caller may not know of a later primary, which then has the write
		return "", errNoLease
	}
	return confirm.Alone, nil
}

func (cf *confirmer) awaitStandbys(ctx context.Context, call confirm.Call) (onStandby bool, err error) {
	began := time.Now().Add(-call.Waited)
	cf.mu.Lock()
	defer cf.mu.Unlock()
	c := &cf.confirmations
	request, isServed := c.Begin(call.Stretch)
	if isServed {
		for _, id := range c.Awaited() {
			cf.sender.wakeSender(id)
		}
	}
	c.waiting++
	defer func() { c.waiting-- }()
	for hasFlushed := false; err == nil; {
		switch c.Judge(request) {
		case protocol.Replicated:
			return true, nil
		case protocol.Alone:
			return false, nil
		case protocol.Lost:
			return false, confirm.ErrLost
		case protocol.NotServing:
			return false, errNotServing
		}
		switch overdue := c.Overdue(request, time.Since(began), cf.sender.allProgress()); {
		case len(overdue) > 0 && !hasFlushed:
			hasFlushed = true
			err = cf.checkOwnDisk()
		case cf.excuse(overdue):
		default:
			err = cf.awaitNews(ctx, request.Number)
		}
	}
	return false, err
}

// awaitNews gives up the lock meanwhile.
func (cf *confirmer) awaitNews(ctx context.Context, number uint64) error {
	c := &cf.confirmations
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	changed := c.changed
	cf.mu.Unlock()
	defer cf.mu.Lock()
	select {
	case <-changed:
	case <-time.After(recheckEvery):
	case <-ctx.Done():
	}
	cf.host.Yield(fmt.Sprint(cf.name, " confirms ", number))
	return ctx.Err()
}

// checkOwnDisk is due before a standby is excused. Rounds also fail or hang when the primary's disk
// dies, and the standby must then stay fit for promotion. It gives up the lock meanwhile.
func (cf *confirmer) checkOwnDisk() error {
	cf.mu.Unlock()
	defer cf.mu.Lock()
	return cf.flush()
}

func (cf *confirmer) flush() error {
	if cf.replicator.diskWatch.hungFor() > 0 { // a frozen file system has nothing to flush
		return errDiskHangs
	}
	if err := cf.host.SyncFS(cf.dir); err != nil {
		return fmt.Errorf("make its writes durable: %w", err)
	}
	return nil
}

// excuse says whether it has proposed to go on without a standby.
func (cf *confirmer) excuse(standbys []string) (excused bool) {
	for _, id := range standbys {
		if !cf.confirmations.Excuse(id) {
			continue
		}
		cf.replicator.log.Warn("answers are to go on without a standby, once the cluster store knows", "dataset", cf.name, "machine", id)
		hook.Signal(cf.wake)
		excused = true
	}
	return excused
}

// followConfirmations is called after each order. The lock is held.
func (cf *confirmer) followConfirmations() {
	primary := protocol.Primary{Serves: cf.dataset.serves, Boot: cf.host.BootID, InUse: cf.dataset.order.inUse}
	cf.confirmations.Follow(cf.dataset.order.Dataset, primary, time.Now())
	cf.confirmations.notify()
}

// acknowledge notes that a standby has made a round durable. The lock is held.
func (cf *confirmer) acknowledge(round protocol.Round) {
	isListed := cf.confirmations.Acknowledge(round)
	if isListed {
		hook.Signal(cf.wake)
	}
	cf.confirmations.notify()
}

// considerReturn lets answers wait again for a standby that has had a good round. The lock is held.
func (cf *confirmer) considerReturn(s *standby, took time.Duration) {
	returns := cf.confirmations.ConsiderReturn(s.peer.machine, took, cf.sender.allProgress())
	if returns {
		hook.Signal(s.wake)
	}
}

// reportConfirmations calls only those standbys in sync that have all confirmed writes. The lock is held.
func (cf *confirmer) reportConfirmations(r *registry.DatasetReplica) {
	if len(cf.dataset.order.GetConfirmsFor()) > 0 || cf.dataset.order.GetConfirming() != nil {
		r.Boot = cf.host.BootID
	} else {
		r.SeenBoot = ""
	}
	r.Confirming = cf.confirmations.Proposal()
	if r.Confirming == nil {
		return
	}
	r.InSync = slices.DeleteFunc(r.InSync, func(id string) bool { return !slices.Contains(r.Confirming.Standbys, id) })
	for _, id := range cf.dataset.order.Standbys {
		if cf.sender.progressOf(id).IsFailing() {
			r.Failing = append(r.Failing, id)
		}
	}
	if err := cf.pause(); err != nil && cf.dataset.order.ConfirmsAlways {
		r.Pause = err.Error()
	}
}
