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
	"github.com/clusterd/clusterd/registry/server/route"
)

const (
	// commitWait bounds a transaction with all its repetitions. Clients wait for a minute.
	commitWait = 30 * time.Second
	// sendsMax is how often a transaction is sent that gets no answer.
	sendsMax = 3
)

// Commit writes a transaction for a handler. It writes nothing if the cluster's own record
// comes from newer software.
//
// A write without an answer may have been done, as on a slow disk, or dropped, as in an election.
// So each transaction also writes a random receipt, and the history of that key tells which it
// was. The records themselves can't tell: another caller may have written the same, or newer ones.
func (c *Control) Commit(ctx context.Context, guards []registry.Guard, ops []registry.Op) (registry.Revision, error) {
	if rec, ok := c.Copy.Get(registry.ClusterKey); ok {
		if _, err := registry.Decode[registry.Cluster](rec); err != nil {
			return 0, api.Conflict("nothing is changed in a cluster that this machine's clusterd can't read: %v", err)
		}
	}
	if len(ops) == 0 || len(ops) >= c.Store.OpsMax() { // no need or no room for a receipt
		return c.send(ctx, guards, ops)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.wait, commitWait))
	defer cancel()
	before, receipt := c.Copy.Revision(), []byte(rand.Text())
	ops = append(slices.Clip(ops), registry.Op{Key: registry.ReceiptKey, Value: receipt})
	at, err := c.send(ctx, guards, ops)
	if !registry.Unanswered(err) {
		return at, err
	}
	unanswered := err
	for sent := 1; err != nil; sent++ {
		written, unknown := c.awaitReceipt(ctx, receipt, before)
		switch {
		case unknown != nil:
			return 0, unanswered
		case written != 0:
			return written, nil
		case errors.Is(err, registry.ErrGuard): // which stops the earlier sends, too
			return 0, err
		case sent == sendsMax || !registry.Unanswered(err):
			return 0, unanswered
		}
		at, err = c.send(ctx, guards, ops)
	}
	return at, nil
}

func (c *Control) send(ctx context.Context, guards []registry.Guard, ops []registry.Op) (registry.Revision, error) {
	ctx, cancel := context.WithTimeout(ctx, route.WriteWait)
	defer cancel()
	return c.Store.Commit(ctx, guards, ops)
}

// awaitReceipt repeats findReceipt until the registry answers.
func (c *Control) awaitReceipt(ctx context.Context, receipt []byte, after registry.Revision) (registry.Revision, error) {
	for {
		at, err := c.findReceipt(ctx, receipt, after)
		if !registry.Unanswered(err) || !registry.Sleep(ctx, freshAgain) {
			return at, err
		}
	}
}

// findReceipt returns the revision that wrote a receipt, or 0 if none has so far.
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
