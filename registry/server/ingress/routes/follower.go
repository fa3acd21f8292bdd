package routes

import (
	"context"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/registry/status"
)

// follower is one machine's call.
type follower struct {
	machine registry.MachineID
	// floor is the registry's revision when the call began. No table that the machine has from
	// another control machine is newer, so none is sent with a lower revision.
	floor registry.Revision
	sent  *edition
	wake  feed.Signal
	ended error
}

// follow subscribes an ingress machine.
func (d *Directory) follow(ctx context.Context, m registry.MachineID) (f *follower, err error) {
	err = d.readFresh(ctx, func(p *status.Snapshot) error {
		if err := checkIngress(p.View, m); err != nil {
			return err
		}
		if d.restore.awaitsReports(p) {
			return api.Conflict("follow routes: the cluster store was restored, and waits for the proxies to report their access rules; try again")
		}
		if d.restore.waits(p, d.index) {
			return api.NoAnswer("follow routes: the cluster store was restored, and doesn't know yet where its units run; try again")
		}
		f = &follower{machine: m, floor: p.View.Revision(), wake: feed.NewSignal()}
		d.followers[f] = true
		f.wake.Raise()
		d.loop.Joined()
		return nil
	})
	return f, err
}

// leave ends what follow began.
func (d *Directory) leave(f *follower) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.followers, f)
}

func (d *Directory) followed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.followers) > 0
}

func (d *Directory) publish(e *edition) {
	if e == d.edition {
		return
	}
	d.edition = e
	for f := range d.followers {
		f.wake.Raise()
	}
}

// checkFollowers ends the calls of those concerned machines that are no longer ingress machines.
func (d *Directory) checkFollowers(concerned func(registry.MachineID) bool) {
	for f := range d.followers {
		if concerned(f.machine) {
			if err := checkIngress(d.view, f.machine); err != nil {
				d.end(f, err)
			}
		}
	}
}

// dismiss ends the calls of all followers, because the copy may be stale.
func (d *Directory) dismiss(cause error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for f := range d.followers {
		d.end(f, api.NoAnswer("follow routes: %v; ask another control machine", cause))
	}
}

func (d *Directory) end(f *follower, cause error) {
	f.ended = cause
	delete(d.followers, f)
	f.wake.Raise()
}

// news returns the table if f lacks it, in pieces that are shared with other followers.
func (d *Directory) news(f *follower) ([][]byte, error) {
	d.mu.Lock()
	e, ended := d.edition, f.ended
	d.mu.Unlock()
	if ended != nil || e == f.sent {
		return nil, ended
	}
	f.sent = e
	return e.line(f.floor), nil
}
