package balancer

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/network/overlay"
)

// retryAfter is the pause after the kernel has refused something.
const retryAfter = time.Second

// Balancer keeps this machine's service addresses. Its methods may be called at the same time.
// The table outlives it, so calls go on while the process restarts.
type Balancer struct {
	log             *slog.Logger
	damaged, sweeps signal

	mu      sync.Mutex
	kernel  *kernel // nil: not connected
	events  *events // nil: Run isn't running
	wanted  description
	applied description // by the last transaction that succeeded
	intact  bool        // the kernel has applied, for all we know
	// known has the addresses that are running, and those that were until their flows have been
	// ended. That tells a lost instance from one that isn't reported yet. The table has a copy
	// for the next process. It is nil before the first Apply.
	known addresses
	// returned has the machine subnets of the machines that have come back since the last sweep.
	returned []netip.Prefix
}

// signal wakes a loop; several signals count as one.
type signal chan struct{}

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// New returns a balancer that leaves the kernel alone until [Balancer.Apply] is called.
func New(log *slog.Logger) *Balancer {
	return &Balancer{log: log, damaged: make(signal, 1), sweeps: make(signal, 1)}
}

// Apply makes the table that of these networks; without any it removes the table. When it
// returns, new calls follow. Run then attends to the open flows, and retries after an error.
// The states' lists must not be modified afterwards.
func (b *Balancer) Apply(states []overlay.State) error {
	wanted := describe(states)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.known == nil {
		b.known = readKnown()
	}
	wanted.ingress.user = b.wanted.ingress.user
	b.wanted = wanted
	wasIntact := b.intact
	err := b.reconcile()
	if err != nil && wasIntact { // somebody may have just removed the table
		err = b.reconcile()
	}
	if err != nil {
		b.damaged.raise()
	}
	return err
}

// SetProxy says which user may connect to the routed ports, if this is an ingress machine; 0: none.
// Run retries after an error.
func (b *Balancer) SetProxy(user uint32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.wanted.ingress.user == user {
		return
	}
	if b.wanted.ingress.user = user; b.known != nil && b.reconcile() != nil {
		b.damaged.raise()
	}
}

// InService says whether the kernel's rules send new calls to an instance.
func (b *Balancer) InService(instance netip.Addr) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(b.applied.names, func(n name) bool { return slices.Contains(n.ready, instance) })
}

// Run repairs the table after a firewall reload, and ends the flows of instances that have left,
// until ctx ends.
func (b *Balancer) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { b.repeat(ctx, nil, b.watch) })
	running.Go(func() { b.repeat(ctx, b.damaged, b.repair) })
	running.Go(func() { b.repeat(ctx, b.sweeps, (&sweeper{balancer: b}).sweep) })
	running.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.disconnect()
}

// repeat calls do at first, at each signal, and after an error.
func (b *Balancer) repeat(ctx context.Context, wake signal, do func(context.Context) error) {
	for failure := ""; ctx.Err() == nil; {
		next, retry := wake, (<-chan time.Time)(nil)
		if err := do(ctx); err == nil {
			failure = ""
		} else if next, retry = nil, time.After(retryAfter); err.Error() != failure {
			failure = err.Error()
			b.log.Warn("retrying to keep service addresses up to date", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-next:
		case <-retry:
		}
	}
}

func (b *Balancer) repair(context.Context) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.intact || b.known == nil {
		return nil
	}
	return b.reconcile()
}

// reconcile brings the kernel to b.wanted. b.mu is held, as for the methods below.
func (b *Balancer) reconcile() error {
	if len(b.wanted.bridges) == 0 {
		return b.remove()
	}
	old := b.applied
	fresh := !b.intact || len(old.bridges) == 0 || old.ingress.used != b.wanted.ingress.used
	if fresh {
		old = description{}
	}
	c := diff(old, b.wanted)
	unknown := c.started
	if maps.Copy(b.known, unknown); fresh {
		unknown = b.known
	}
	err := b.transact(func(k *kernel) {
		if fresh {
			k.replaceTable()
		}
		k.change(c, b.wanted, fresh)
		k.changeIngress(old, b.wanted, c.bridges)
		k.elements(k.conn.SetAddElements, knownSet, keys(unknown))
	})
	if b.intact = err == nil; err != nil {
		return fmt.Errorf("write the nftables table ip %s: %w", Table, err)
	}
	b.returned = append(b.returned, returned(b.applied, b.wanted)...)
	b.applied = b.wanted
	if c.sweep {
		b.sweeps.raise()
	}
	if c.bridges {
		if err := b.transact(func(k *kernel) { k.putTimeouts(b.wanted.bridges) }); err != nil {
			b.log.Warn("overlay connections get the machine's conntrack timeouts; raise net.netfilter.nf_conntrack_tcp_timeout_close_wait for half-closed ones", "error", err)
		}
	}
	return nil
}

func (b *Balancer) remove() error {
	if b.intact && len(b.applied.bridges) == 0 {
		return nil
	}
	err := b.transact(func(k *kernel) {
		k.dropTable(Table)
		k.dropTable(timeoutTable)
	})
	if b.intact = err == nil; err != nil {
		return fmt.Errorf("remove the nftables table ip %s: %w", Table, err)
	}
	b.applied, b.known = description{}, addresses{}
	return nil
}

// transact sends what build adds as one transaction.
func (b *Balancer) transact(build func(*kernel)) error {
	if b.kernel == nil {
		k, err := dial()
		if err != nil {
			return err
		}
		b.kernel = k
	}
	err := b.events.ignore(b.kernel.port)
	if err == nil {
		build(b.kernel)
		err = b.kernel.commit()
	}
	if err != nil {
		b.disconnect()
	}
	return err
}

func (b *Balancer) disconnect() {
	if b.kernel != nil {
		b.kernel.conn.CloseLasting() // nothing is left to send
		b.kernel = nil
	}
}
