package reached

import (
	"bytes"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	passPause  = 100 * time.Millisecond
	callMax    = 5 * time.Second
	retryFirst = 100 * time.Millisecond
	retryMax   = 30 * time.Second
	// timeout is how long a failure is not recorded: a machine may register before it listens.
	timeout = 10 * time.Second
)

// Checker keeps the records of reached addresses. All fields are required.
type Checker struct {
	Cache *registry.Cache
	Store registry.Records
	// Identify returns nil if the machine shows its certificate at an endpoint.
	Identify func(context.Context, registry.MachineID, netip.AddrPort) error
	Log      *slog.Logger
}

// claim is the endpoint of a machine's API, at the address that the machine has registered.
type claim struct {
	machine  registry.MachineID
	endpoint netip.AddrPort
}

// Follow must be called before the copy runs. The function that it returns works until ctx ends.
func (c Checker) Follow() func(context.Context) {
	wake := feed.NewSignal()
	c.Cache.Subscribe(func(news registry.Changes) {
		for _, e := range news.Events {
			switch kind, _, _ := strings.Cut(e.Key, "/"); kind + "/" {
			case registry.MachinesPrefix, registry.AlivePrefix, registry.ReachedPrefix, registry.ClusterPrefix:
				wake.Raise()
			}
		}
	})
	return func(ctx context.Context) { c.run(ctx, wake) }
}

// run keeps one check going for each open claim, so that a silent machine delays no other.
func (c Checker) run(ctx context.Context, wake feed.Signal) {
	var running sync.WaitGroup
	defer running.Wait()
	retries := backoff.Backoff{First: retryFirst, Max: time.Second}
	checks := map[claim]context.CancelFunc{}
	for backoff.Sleep(ctx, passPause) {
		view := c.Cache.View()
		if view.Revision() == 0 {
			continue
		}
		open, ops := plan(view)
		if c.commit(ctx, view.Unchanged(registry.AddressChecksKey), ops) {
			retries.Reset()
		} else { // mostly, another control machine was first
			retries.Wait(ctx)
			wake.Raise()
		}
		for old, cancel := range checks {
			if !open[old] {
				cancel()
				delete(checks, old)
			}
		}
		for one := range open {
			if checks[one] == nil {
				checking, cancel := context.WithCancel(ctx)
				checks[one] = cancel
				running.Go(func() { c.check(checking, one) })
			}
		}
		select {
		case <-ctx.Done():
		case <-wake:
		}
	}
}

// plan returns the claims to check, and the writes that need no check. An upgrade must take no
// route out of service, so the first plan assumes the addresses that machines have. Workers are
// newer than the checks, and are never believed.
func plan(view registry.View) (open map[claim]bool, ops []registry.Op) {
	if _, enabled := view.Get(registry.IngressKey); !enabled {
		return nil, nil
	}
	_, begun := view.Get(registry.AddressChecksKey)
	open = map[claim]bool{}
	for m := range registry.Under[registry.MachineID](view, registry.MachinesPrefix) {
		one, callable := claimOf(view, m)
		_, alive := view.Get(registry.AliveKey(m))
		switch {
		case !callable:
		case !begun:
			if !registry.Lookup[registry.Machine](view, registry.MachineKey(m)).IsWorker() {
				ops = append(ops, one.record("", true))
			}
		case alive && !one.isConfirmedBy(registry.Lookup[registry.Reached](view, registry.ReachedKey(m))):
			open[one] = true
		}
	}
	if !begun {
		return nil, append(ops, registry.Op{Key: registry.AddressChecksKey, Value: registry.Encode(&registry.Reached{})})
	}
	for m, rec := range registry.Under[registry.MachineID](view, registry.ReachedPrefix) {
		if _, registered := view.Get(registry.MachineKey(m)); !registered && rec.Key != registry.AddressChecksKey {
			ops = append(ops, registry.Op{Delete: registry.Single(rec.Key)})
		}
	}
	return open, ops
}

// claimOf takes only the port from the machine's API endpoint, whose host may be another.
func claimOf(view registry.View, m registry.MachineID) (one claim, callable bool) {
	record := registry.Lookup[registry.Machine](view, registry.MachineKey(m))
	address, callable := ingressstatus.RemoteAddress(record)
	api, _ := netip.ParseAddrPort(record.GetApi()) // without a port, the check fails
	return claim{m, netip.AddrPortFrom(address, api.Port())}, callable
}

func (one claim) record(failure string, assumed bool) registry.Op {
	r := &registry.Reached{Endpoint: one.endpoint.String(), Failure: failure, Assumed: assumed}
	return registry.Op{Key: registry.ReachedKey(one.machine), Value: registry.Encode(r)}
}

func (one claim) isConfirmedBy(r *registry.Reached) bool {
	return r.GetEndpoint() == one.endpoint.String() && r.GetFailure() == "" && !r.GetAssumed()
}

// check calls a machine until ctx ends, which it does when the claim is confirmed or withdrawn.
func (c Checker) check(ctx context.Context, one claim) {
	pauses := backoff.Backoff{First: retryFirst, Max: retryMax}
	for begun := time.Now(); ctx.Err() == nil; pauses.Wait(ctx) {
		calling, cancel := context.WithTimeout(ctx, callMax)
		err := c.Identify(calling, one.machine, one.endpoint)
		cancel()
		view := c.Cache.View()
		if now, _ := claimOf(view, one.machine); now != one || ctx.Err() != nil {
			continue
		}
		precondition := view.Unchanged(registry.ReachedKey(one.machine))
		if err == nil {
			if c.commit(ctx, precondition, one.confirm(view)) {
				backoff.Sleep(ctx, callMax)
			}
		} else if ops := one.refute(view, err); len(ops) > 0 && time.Since(begun) >= timeout {
			c.Log.Warn("machine not found at its address", "machine", one.machine, "endpoint", one.endpoint, "error", err)
			c.commit(ctx, precondition, ops)
		}
	}
}

// confirm also takes the address from the machines that had it before. Machines behind one NAT
// address differ in their ports.
func (one claim) confirm(view registry.View) (ops []registry.Op) {
	address := []byte(one.endpoint.Addr().String())
	for m, rec := range registry.Under[registry.MachineID](view, registry.ReachedPrefix) {
		if m == one.machine || !bytes.Contains(rec.Value, address) {
			continue
		}
		other, _ := registry.Decode[registry.Reached](rec) // one that can't be read confirms nothing
		at, _ := netip.ParseAddrPort(other.GetEndpoint())
		if at == one.endpoint || other.GetAssumed() && at.Addr() == one.endpoint.Addr() {
			ops = append(ops, registry.Op{Delete: registry.Single(rec.Key)})
		}
	}
	return append(ops, one.record("", false))
}

// refute records the first failure only, and none after another control machine's success.
func (one claim) refute(view registry.View, cause error) []registry.Op {
	was := registry.Lookup[registry.Reached](view, registry.ReachedKey(one.machine))
	same := was.GetEndpoint() == one.endpoint.String()
	if one.isConfirmedBy(was) || same && was.GetFailure() != "" {
		return nil
	}
	return []registry.Op{one.record(cause.Error(), same && was.GetAssumed())}
}

// commit reports whether all was written. Only the last of ops may change the access rule's key.
func (c Checker) commit(ctx context.Context, precondition registry.Precondition, ops []registry.Op) bool {
	for some := range slices.Chunk(ops, registry.OpsMin-1) {
		limited, cancel := context.WithTimeout(ctx, callMax)
		_, err := c.Store.Commit(limited, []registry.Precondition{precondition}, some)
		cancel()
		if err != nil {
			c.Log.Debug("addresses of machines not recorded", "error", err)
			return false
		}
	}
	return true
}
