package routes

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/feed"
	"github.com/clusterd/clusterd/registry/status"
)

// Directory keeps the table of the ingress. It is safe for concurrent use.
type Directory struct {
	see   func(registry.View) *status.Snapshot
	fresh func(context.Context) (*status.Snapshot, error)
	open  OpenSecret
	loop  *feed.Loop
	inbox inbox

	mu        sync.Mutex
	view      registry.View // that index and edition describe
	index     *index        // nil: the ingress is disabled, or nobody has asked yet
	edition   *edition
	restore   restore
	followers map[*follower]bool
}

// inbox has the changes that the index lacks. It has a lock of its own, so that the registry's copy
// never waits for a table to be made.
type inbox struct {
	mu      sync.Mutex
	view    registry.View
	open    bool          // there is an index, so keys are collected
	keys    []string      // that have changed
	arrived chan struct{} // closed at the next change; nil: nobody waits
}

// NewDirectory makes an empty one; Update fills it, and Run keeps its table up to date. see judges
// a view of the copy, and fresh waits until the copy has all that the registry has.
func NewDirectory(see func(registry.View) *status.Snapshot, fresh func(context.Context) (*status.Snapshot, error), open OpenSecret) *Directory {
	return &Directory{see: see, fresh: fresh, open: open, loop: feed.NewLoop(), followers: map[*follower]bool{}}
}

// Update notes what has changed in the registry, which view has already.
func (d *Directory) Update(news registry.Changes, view registry.View) {
	if news.Err != nil {
		d.dismiss(news.Err)
		return
	}
	in := &d.inbox
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.view = view; in.arrived != nil {
		close(in.arrived)
		in.arrived = nil
	}
	if in.open && len(news.Events) > 0 {
		for _, e := range news.Events {
			in.keys = append(in.keys, e.Key)
		}
		d.loop.Work()
	}
}

// take empties the inbox. From then on it collects keys if the ingress is enabled.
func (in *inbox) take() (view registry.View, keys []string, enabled bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	_, in.open = in.view.Get(registry.IngressKey)
	keys, in.keys = in.keys, nil
	return in.view, keys, in.open
}

// await returns when the inbox has a revision. The copy has it a moment before its subscribers do.
func (in *inbox) await(ctx context.Context, revision registry.Revision) error {
	for {
		in.mu.Lock()
		if in.view.Revision() >= revision {
			in.mu.Unlock()
			return nil
		}
		if in.arrived == nil {
			in.arrived = make(chan struct{})
		}
		arrived := in.arrived
		in.mu.Unlock()
		select {
		case <-arrived:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Run keeps the table up to date until ctx ends, and then ends the calls of all followers.
func (d *Directory) Run(ctx context.Context) {
	d.loop.Run(ctx, feed.Source{Round: d.round, Followed: d.followed, Drifted: d.drifted, Confirm: d.confirm, Dismiss: d.dismiss})
}

func (d *Directory) round() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.index != nil {
		d.catchUp(false)
	}
}

// catchUp brings index and edition up to the inbox, and returns the snapshot that they describe.
// Only if confirmed does it look for what gossip and time have changed.
func (d *Directory) catchUp(confirmed bool) *status.Snapshot {
	view, keys, enabled := d.inbox.take()
	p := d.see(view)
	d.view = view
	if !enabled {
		d.index, d.edition = nil, nil
		d.checkFollowers(func(registry.MachineID) bool { return true })
		return p
	}
	if d.index == nil {
		d.index = newIndex(p, d.open)
	}
	machines, settings := map[registry.MachineID]bool{}, false
	for _, key := range keys {
		if m := d.index.note(p, key); m != "" {
			machines[m] = true
		}
		settings = settings || key == registry.IngressKey || key == registry.ClusterKey
	}
	if settings || len(machines) > 0 {
		d.checkFollowers(func(m registry.MachineID) bool { return settings || machines[m] })
	}
	if confirmed {
		for _, m := range d.index.drifted(p) {
			d.index.markMachine(m)
		}
	}
	newMachines := slices.ContainsFunc(keys, isMachineKey)
	newSettings := settings || newMachines || d.edition.hasCredentialsIn(keys)
	if changed := d.index.update(p); newSettings || len(changed) > 0 || d.edition == nil {
		d.publish(d.edition.next(view, changed, newMachines))
	}
	return p
}

func isMachineKey(key string) bool { return strings.HasPrefix(key, registry.MachinesPrefix) }

func (d *Directory) drifted() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.index != nil && len(d.index.drifted(d.see(d.view))) > 0
}

func (d *Directory) confirm(ctx context.Context) error {
	return d.readFresh(ctx, func(*status.Snapshot) error { return nil })
}

// readFresh is read of the registry as it is now.
func (d *Directory) readFresh(ctx context.Context, do func(*status.Snapshot) error) error {
	p, err := d.fresh(ctx)
	if err != nil {
		return err
	}
	return d.read(ctx, p, do)
}

// read calls do with the directory locked, once it knows all that a snapshot does.
func (d *Directory) read(ctx context.Context, known *status.Snapshot, do func(*status.Snapshot) error) error {
	if err := d.inbox.await(ctx, known.View.Revision()); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return do(d.catchUp(known.Stale == 0))
}

// Table returns the present table of the hosts that units name, which the caller must not change.
// It is an error if the ingress is disabled, or the registry doesn't answer.
func (d *Directory) Table(ctx context.Context) (table *ingress.Table, err error) {
	err = d.readFresh(ctx, func(p *status.Snapshot) error {
		if d.edition == nil {
			return api.Conflict(disabled)
		}
		table = new(d.edition.table)
		if len(d.index.lost) > 0 { // a proxy's report must not get it a certificate
			table.Hosts = slices.DeleteFunc(slices.Clone(table.Hosts), func(h ingress.Host) bool { return len(d.index.hosts[h.Name].unitGuards) == 0 })
		}
		table.Revision = int64(p.View.Revision())
		return nil
	})
	return table, err
}

const disabled = "the ingress is not enabled; see clusterctl ingress enable --help"
