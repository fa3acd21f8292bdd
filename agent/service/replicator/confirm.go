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
		err = d.checkConfirms(call.Stretch)
		d.stall.noteCall(err)
	default:
		result, err = d.confirm(r.Context(), call)
		d.stall.noteCall(err)
	}
	confirm.Answer(w, result, err)
}

// checkConfirms says why the ingress should forward no write with confirm=always now.
func (d *dataset) checkConfirms(stretch uint64) error {
	if d.replicator.diskWatch.hungFor() > 0 { // the lock may wait for the disk
		return errDiskHangs
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch d.confirmations.Judge(protocol.Request{Stretch: stretch}) {
	case protocol.Lost:
		return confirm.ErrLost
	case protocol.NotServing:
		return errNotServing
	}
	return d.pause()
}

// pause is [protocol.Confirmations.Pause] with the primary's own errors. The lock is held.
func (d *dataset) pause() error {
	return cmp.Or(d.sendProblem(), d.confirmations.Pause(d.allProgress()))
}

// confirm returns once every standby that may be promoted has all writes from before the call.
func (d *dataset) confirm(ctx context.Context, call confirm.Call) (confirm.Result, error) {
	onStandby, err := d.awaitStandbys(ctx, call)
	if err != nil || onStandby { // the round has made them durable here, and has shown that the term is open
		return confirm.Replicated, err
	}
	if err := d.flush(); err != nil {
		return "", err
	}
	if !d.hasLease() { // the caller may not know of a later primary, which then has the write
		return "", errNoLease
	}
	return confirm.Alone, nil
}

func (d *dataset) awaitStandbys(ctx context.Context, call confirm.Call) (onStandby bool, err error) {
	began := time.Now().Add(-call.Waited)
	d.mu.Lock()
	defer d.mu.Unlock()
	c := &d.confirmations
	request, isServed := c.Begin(call.Stretch)
	if isServed {
		for _, id := range c.Awaited() {
			d.wakeSender(id)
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
		switch overdue := c.Overdue(request, time.Since(began), d.allProgress()); {
		case len(overdue) > 0 && !hasFlushed:
			hasFlushed = true
			err = d.checkOwnDisk()
		case d.excuse(overdue):
		default:
			err = d.awaitNews(ctx, request.Number)
		}
	}
	return false, err
}

func (d *dataset) wakeSender(id string) {
	if s := d.standbys[id]; s != nil {
		hook.Signal(s.wake)
	}
}

// awaitNews gives up the lock meanwhile.
func (d *dataset) awaitNews(ctx context.Context, number uint64) error {
	c := &d.confirmations
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	changed := c.changed
	d.mu.Unlock()
	defer d.mu.Lock()
	select {
	case <-changed:
	case <-time.After(recheckEvery):
	case <-ctx.Done():
	}
	d.host.Yield(fmt.Sprint(d.name, " confirms ", number))
	return ctx.Err()
}

// checkOwnDisk is due before a standby is excused. Rounds also fail or hang when the primary's disk
// dies, and the standby must then stay fit for promotion. It gives up the lock meanwhile.
func (d *dataset) checkOwnDisk() error {
	d.mu.Unlock()
	defer d.mu.Lock()
	return d.flush()
}

func (d *dataset) flush() error {
	if d.replicator.diskWatch.hungFor() > 0 { // a frozen file system has nothing to flush
		return errDiskHangs
	}
	if err := d.host.SyncFS(d.dir); err != nil {
		return fmt.Errorf("make its writes durable: %w", err)
	}
	return nil
}

// excuse says whether it has proposed to go on without a standby.
func (d *dataset) excuse(standbys []string) (excused bool) {
	for _, id := range standbys {
		if !d.confirmations.Excuse(id) {
			continue
		}
		d.replicator.log.Warn("answers are to go on without a standby, once the cluster store knows", "dataset", d.name, "machine", id)
		hook.Signal(d.wake)
		excused = true
	}
	return excused
}

// followConfirmations is called after each order. The lock is held.
func (d *dataset) followConfirmations() {
	primary := protocol.Primary{Serves: d.serves, Boot: d.host.BootID, InUse: d.order.inUse}
	d.confirmations.Follow(d.order.Dataset, primary, time.Now())
	d.confirmations.notify()
}

// acknowledge notes that a standby has made a round durable. The lock is held.
func (d *dataset) acknowledge(round protocol.Round) {
	isListed := d.confirmations.Acknowledge(round)
	if isListed {
		hook.Signal(d.wake)
	}
	d.confirmations.notify()
}

// considerReturn lets answers wait again for a standby that has had a good round. The lock is held.
func (d *dataset) considerReturn(s *standby, took time.Duration) {
	returns := d.confirmations.ConsiderReturn(s.peer.machine, took, d.allProgress())
	if returns {
		hook.Signal(s.wake)
	}
}

// reportConfirmations calls only those standbys in sync that have all confirmed writes. The lock is held.
func (d *dataset) reportConfirmations(r *registry.DatasetReplica) {
	if len(d.order.GetConfirmsFor()) > 0 || d.order.GetConfirming() != nil {
		r.Boot = d.host.BootID
	} else {
		r.SeenBoot = ""
	}
	r.Confirming = d.confirmations.Proposal()
	if r.Confirming == nil {
		return
	}
	r.InSync = slices.DeleteFunc(r.InSync, func(id string) bool { return !slices.Contains(r.Confirming.Standbys, id) })
	for _, id := range d.order.Standbys {
		if d.progressOf(id).IsFailing() {
			r.Failing = append(r.Failing, id)
		}
	}
	if err := d.pause(); err != nil && d.order.ConfirmsAlways {
		r.Pause = err.Error()
	}
}
