package server

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// commitWait bounds a transaction with all its repetitions. Clients wait for a minute.
	commitWait = 30 * time.Second
	// sendsMax is how often a transaction is sent that gets no answer.
	sendsMax = 3
	// canceledFor is how long a cancellation is kept: longer than TCP retransmits a request.
	canceledFor = time.Hour
)

// Commit writes a transaction for a handler. It writes nothing if the cluster's own record
// comes from newer software, or if this program is below the floor.
//
// A write without an answer may have been done, as on a slow disk, or dropped, as in an election.
// So each transaction also writes a random receipt, and the history of that key tells which it
// was. The records themselves can't tell: another caller may have written the same, or newer ones.
func (c *Control) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if rec, ok := c.Cache.Get(registry.ClusterKey); ok {
		if _, err := registry.Decode[registry.Cluster](rec); err != nil {
			return 0, api.Conflict("nothing is changed in a cluster that this machine's clusterd can't read: %v", err)
		}
	}
	lowest, _ := c.Cache.Get(registry.MinVersionKey)
	if err := version.Check(version.Current, version.ParseMinVersion(lowest.Value)); err != nil {
		return 0, err
	}
	if len(ops) == 0 || max(len(ops), len(preconditions)) >= c.Store.OpsMax() { // no need or no space for a receipt
		return c.send(ctx, preconditions, ops)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.wait, commitWait))
	defer cancel()
	for sent := 1; ; sent++ {
		before, receipt := c.Cache.Revision(), []byte(rand.Text())
		at, err := c.send(ctx,
			append(slices.Clip(preconditions), registry.Precondition{Key: canceledKey(receipt)}),
			append(slices.Clip(ops), registry.Op{Key: registry.ReceiptKey, Value: receipt}))
		if errors.Is(err, registry.ErrFull) && onlyDeletes(ops) { // a full etcd refuses just the receipt
			return c.send(ctx, preconditions, ops)
		}
		if !registry.Unanswered(err) {
			return at, err
		}
		written, known := c.resolveReceipt(ctx, receipt, before)
		if written != 0 {
			return written, nil
		}
		if !known || sent == sendsMax {
			return 0, err
		}
	}
}

func onlyDeletes(ops []registry.Op) bool {
	return !slices.ContainsFunc(ops, func(op registry.Op) bool { return op.Key != "" })
}

func canceledKey(receipt []byte) string { return registry.CanceledPrefix + string(receipt) }

// resolveReceipt returns the revision that wrote a receipt, or 0 if none ever will. A transaction
// that has not arrived is canceled: it may only be delayed, and would be applied a second time.
func (c *Control) resolveReceipt(ctx context.Context, receipt []byte, after registry.Revision) (at registry.Revision, known bool) {
	canceled := false
	for tries := 0; ; tries++ {
		at, err := c.awaitReceipt(ctx, receipt, after)
		switch {
		case err != nil:
			return 0, false
		case at != 0 || canceled:
			return at, true
		case tries == sendsMax:
			return 0, false
		}
		canceled = c.cancelReceipt(ctx, receipt) == nil
	}
}

// cancelReceipt breaks a guard of the transaction with this receipt.
func (c *Control) cancelReceipt(ctx context.Context, receipt []byte) error {
	lease, err := c.Store.Grant(ctx, 0, canceledFor)
	if err != nil {
		return err
	}
	_, err = c.send(ctx, nil, []registry.Op{{Key: canceledKey(receipt), Value: receipt, Lease: lease}})
	return err
}

func (c *Control) send(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	ctx, cancel := context.WithTimeout(ctx, control.WriteWait)
	defer cancel()
	return c.Store.Commit(ctx, preconditions, ops)
}

// awaitReceipt repeats findReceipt until the registry answers.
func (c *Control) awaitReceipt(ctx context.Context, receipt []byte, after registry.Revision) (registry.Revision, error) {
	for {
		at, err := c.findReceipt(ctx, receipt, after)
		if !registry.Unanswered(err) || !backoff.Sleep(ctx, freshAgain) {
			return at, err
		}
	}
}

// findReceipt returns the revision that wrote a receipt, or 0 if none has so far. That answer
// needs the key's whole history up to its present value. If the watch may have skipped a part, the
// error is ErrNoAnswer.
func (c *Control) findReceipt(ctx context.Context, receipt []byte, after registry.Revision) (registry.Revision, error) {
	key := registry.Single(registry.ReceiptKey)
	now, err := c.Store.Range(ctx, key)
	if err != nil || len(now.Records) == 0 || now.Records[0].Modified <= after {
		return 0, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for changes := range c.Store.Watch(ctx, key, after) {
		if changes.Err != nil {
			return 0, changes.Err
		}
		if len(changes.Events) == 0 { // progress, although events are still due
			return 0, registry.ErrNoAnswer
		}
		for _, e := range changes.Events {
			if bytes.Equal(e.Value, receipt) {
				return e.Modified, nil
			}
			if e.Modified >= now.Records[0].Modified {
				return 0, nil
			}
		}
	}
	return 0, registry.ErrNoAnswer
}
