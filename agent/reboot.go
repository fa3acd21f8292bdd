package agent

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
)

const (
	rebootAgain = 30 * time.Second // when a machine that is slow to reboot is told once more
	rebootRetry = 5 * time.Second  // the same, for a machine that refused
)

// rebooter reboots the machine when the cluster orders it.
type rebooter struct {
	*Config
	ordered bool      // what the registry says, trusted or not; only the loop touches it
	orders  chan bool // whether the machine is to reboot, as last heard
	// withdrawAll takes all units out of service, until undo is called.
	withdrawAll func(context.Context) (undo func())
}

// handleOrder records that this machine is to be rebooted, or isn't any more.
func (b *rebooter) handleOrder(e registry.Event, trusted bool) {
	b.ordered = false
	if !e.Deleted {
		r, err := registry.Decode[registry.Reboot](e.Record)
		if err != nil {
			b.Log.Warn("order to reboot not understood", "error", err)
		}
		b.ordered = b.isToReboot(r)
	}
	b.passOn(trusted)
}

func (b *rebooter) isToReboot(r *registry.Reboot) bool {
	return r.GetPhase() == registry.RebootPhase_REBOOT_DOWN && r.GetFailed() == "" && r.GetIncarnation() == b.Incarnation
}

// passOn tells run. A reboot stops all units, so a registry that may not
// stop one may not order it either.
func (b *rebooter) passOn(trusted bool) {
	select {
	case <-b.orders: // the one before, which was not looked at
	default:
	}
	b.orders <- b.ordered && trusted // nobody else sends
}

// run reboots the machine for as long as the cluster says so.
func (b *rebooter) run(ctx context.Context) {
	if b.Reboot == nil {
		return
	}
	again := time.NewTimer(0)
	again.Stop()
	defer again.Stop()
	undo := func() {}
	for logged := ""; ; {
		select {
		case <-ctx.Done():
			return
		case now := <-b.orders:
			if again.Stop(); !now {
				logged = ""
				undo()
				continue
			}
		case <-again.C:
		}
		// The order may have ended while this machine was out of reach, and another machine may
		// be rebooting now.
		r, _, err := readRecord[registry.Reboot](ctx, b.Store, registry.RebootKey(b.ID))
		if err == nil && !b.isToReboot(r) {
			continue
		}
		if err == nil {
			if logged == "" { // a machine that keeps refusing would interrupt its units' calls at each try
				undo()
				undo = b.withdrawAll(ctx)
			}
			err = b.Reboot(ctx)
		}
		if err == nil {
			b.Log.Info("machine reboots, as the cluster has ordered", "machine", b.ID)
			again.Reset(rebootAgain)
			continue
		}
		undo()
		if err.Error() != logged && ctx.Err() == nil {
			logged = err.Error()
			b.Log.Warn("machine's reboot", "machine", b.ID, "hostname", b.Machine.Hostname, "state", "waits: "+logged, registry.EventKey, registry.EventMachine)
		}
		again.Reset(rebootRetry)
	}
}
