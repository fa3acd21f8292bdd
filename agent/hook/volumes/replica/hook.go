package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/oneoff"
)

// showAfter is how long a unit waits for its volumes before its status says why.
const showAfter = 2 * time.Second

// showSilenceAfter is showAfter while the service has not answered: after a boot, it first waits
// for the standbys.
const showSilenceAfter = 8 * time.Second

// Hook is made by New.
type Hook struct {
	hook.Nop
	// Dial connects to the service. A simulation replaces it before Run.
	Dial func(context.Context) (net.Conn, error)
	// TakeSnapshot calls the service. A simulation replaces it, too.
	TakeSnapshot func(ctx context.Context, dataset string, request api.SnapshotRequest) error

	env            hook.Env
	pki            string
	fenceEnded     string
	store          *store.Dir
	volumesChanged func()
	toService      chan struct{}
	toRegistry     chan struct{}
	toJoin         chan struct{}
	forgotten      atomic.Bool // the registry may have lost the reports
	noSocket       atomic.Bool // the service's socket was missing at the last attempt

	// Pool, Cluster and SharedDisk are as in [replica.Orders]. They are set before Run.
	Pool, Cluster string
	SharedDisk    bool
	// Relay serves [replica.RelaySocket] until its context ends; nil: nothing does.
	Relay func(context.Context) error

	mu      sync.Mutex
	orders  map[string]*registry.Dataset
	listed  bool                 // the orders were read
	users   map[unit.Name]demand // the units whose files are here
	reports replica.Reports      // nil: the service has not answered
	adopted bool                 // the users were read
	attempt int64                // see announceStart
	changed chan struct{}        // closed when orders or reports change

	joinRestarts map[unit.Name]joinRestart
	inSyncUntil  map[string]time.Time      // of the last reports; it outlasts the connection
	killedIn     map[string]*registry.Term // by dataset; see killUnits
	outage       outage
}

var (
	_ hook.Reporter = (*Hook)(nil)
	_ hook.Tenant   = (*Hook)(nil)
)

// New returns the hook. pki and fenceEnded are as in [replica.Orders]. volumesChanged is called
// when volumes may have come or gone.
func New(env hook.Env, pki, fenceEnded string, dir *store.Dir, volumesChanged func()) *Hook {
	return &Hook{
		Dial: dial, env: env, pki: pki, fenceEnded: fenceEnded, store: dir, volumesChanged: volumesChanged,
		toService: make(chan struct{}, 1), toRegistry: make(chan struct{}, 1),
		orders: map[string]*registry.Dataset{}, users: map[unit.Name]demand{}, changed: make(chan struct{}),
		toJoin: make(chan struct{}, 1), joinRestarts: map[unit.Name]joinRestart{},
		inSyncUntil: map[string]time.Time{}, TakeSnapshot: takeSnapshot, killedIn: map[string]*registry.Term{},
	}
}

// demand is what a unit's file says of volumes.
type demand struct {
	unit    unit.Name
	volumes []string
	copies  bool
	pooled  []string // those of volumes that its assignment names
	// unknown says that it has .volume files, and was found here without its assignment.
	unknown  bool
	starting bool // it may have no container yet
	backup   bool // it has Backup=
	fresh    bool // it has Data=fresh
	runsOnce bool // a restart would cut its work short, or repeat it
	inQuorum bool // only the leader knows when its store can spare it

	freeBytes int64 // its DataFree=
}

func demandOf(u hook.Unit) demand {
	d := demand{unit: u.Name}
	if u.File == nil {
		return d
	}
	for _, written := range u.File.Volumes(u.Name) {
		name, _ := u.Name.Expand(written) // it was tried before
		d.volumes = append(d.volumes, name)
	}
	o, _ := u.File.Options(u.Name) // the engine has read them
	d.copies, d.pooled = o.Replication().Copies > 0, u.Pooled
	if !d.copies { // otherwise it would wait for an order about them
		d.volumes = append(d.volumes, u.Expand(unit.StorageOf(u.File, u.Name).PossibleVolumes())...)
	}
	d.backup, d.fresh = o.Backup().Calendar != "", o.Fresh
	d.runsOnce = u.File.IsJob() || slices.Contains(u.File.RunFlags("annotation"), oneoff.Annotation)
	d.inQuorum = o.Quorum() != ""
	d.freeBytes = o.DataFree()
	d.volumes = append(d.volumes, u.Pooled...)
	return d
}

func copiesOf(u hook.Unit) int {
	if u.File == nil {
		return 0
	}
	o, _ := u.File.Options(u.Name) // the engine has read them
	return o.Replication().Copies
}

func (d demand) uses(o *registry.Dataset) bool {
	listed := d.copies && slices.Contains(o.Units, string(d.unit)) || d.unknown && slices.Contains(o.Users, string(d.unit))
	return listed || d.joins(o) || slices.ContainsFunc(d.volumes, func(name string) bool { return slices.Contains(o.Volumes, name) })
}

// Needs orders the unit after the service, so that a shutdown replicates its last writes.
func (h *Hook) Needs(u hook.Unit) hook.Needs {
	entersPool := len(u.Pooled) > 0 && h.awaitsJoin(demandOf(u)) || h.isBlocker(u.Name)
	needs := hook.Needs{StopsFirst: u.StopSnapshot != "" || entersPool}
	if u.Fenced || copiesOf(u) > 1 {
		needs.DropIn = []byte("[Unit]\nAfter=" + replica.Unit + "\n[Service]\n")
	}
	return needs
}

// Notify holds a unit back until this machine holds its volumes. That begins with its file, which
// a timer could start.
func (h *Hook) Notify(ctx context.Context, e hook.Event, u hook.Unit) error {
	switch e {
	case hook.Writing, hook.Starting:
		if d := demandOf(u); d.copies || len(d.volumes) > 0 {
			d.starting = e == hook.Starting
			h.announceStart(d)
			return h.await(ctx, d)
		}
		fallthrough
	case hook.Gone:
		h.leave(u.Name)
	case hook.Done, hook.Stopped:
		h.endStart(u.Name)
	case hook.Replaced:
		h.snapshotAfterStop(ctx, u)
	}
	return nil
}

// Adopt notes the units that are here already.
func (h *Hook) Adopt(units iter.Seq[hook.Unit]) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for u := range units {
		d := demandOf(u)
		d.unknown = u.File != nil && slices.ContainsFunc(u.File.Required(u.Name), unit.MakesVolume)
		if d.copies || d.unknown || len(d.volumes) > 0 {
			h.users[u.Name] = d
		}
	}
	h.adopted = true
	hook.Signal(h.toService)
}

// await returns once a unit counts as a user of its volumes.
func (h *Hook) await(ctx context.Context, d demand) error {
	showAt, shown := time.Now().Add(h.showDelay()), false
	for {
		changed, why := h.admit(d)
		if why == nil {
			why = h.checkHolds(d, shown)
		}
		if why == nil {
			why = h.confirm(ctx, d)
		}
		if why == nil {
			if shown {
				h.env.Agent.ShowProgress(ctx, d.unit, registry.Reason{})
			}
			return nil
		}
		h.restartBlockers(ctx, d)
		if !time.Now().Before(showAt) && ctx.Err() == nil {
			h.env.Agent.ShowProgress(ctx, d.unit, waitReason(why))
			showAt, shown = time.Now().Add(showAfter), true
			continue // a call that has timed out is repeated at once
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", why, ctx.Err())
		case <-changed:
		case <-time.After(time.Until(showAt)):
		}
	}
}

func (h *Hook) showDelay() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.reports == nil {
		return showSilenceAfter
	}
	return showAfter
}

// admit checks a unit's volumes and notes their use under one lock. So the order to hand over
// reaches the service either with this use, or after it has kept the unit from starting.
func (h *Hook) admit(d demand) (changed <-chan struct{}, why error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var ordered, outside []string
	for _, name := range slices.Sorted(maps.Keys(h.orders)) {
		o := h.orders[name]
		if o.Primary == string(h.env.Machine) {
			outside = append(outside, mayStayPlain(o)...)
		}
		if !d.uses(o) || o.Unwanted && !d.copies && !slices.ContainsFunc(d.volumes, h.isPooled) {
			continue
		}
		if why := h.checkServes(name, o); why != "" {
			return h.changed, fmt.Errorf("waits for volume %s: %s", firstVolume(o), why)
		}
		if h.isJoining(d, name, o) || h.awaitsSharers(d, name) {
			return h.changed, errors.New("waits for its volumes to be brought together in the pool")
		}
		ordered = append(ordered, o.Volumes...)
	}
	if d.copies && len(ordered) == 0 {
		return h.changed, errors.New("waits for the leader to replicate its volumes")
	}
	for _, name := range d.volumes {
		if (h.isPooled(name) || d.needsOrder(name, outside)) && !slices.Contains(ordered, name) {
			return h.changed, fmt.Errorf("waits for the leader to say which machine holds volume %s", name)
		}
	}
	h.endJoinRestart(d)
	h.users[d.unit] = d
	hook.Signal(h.toService)
	return h.changed, nil
}

func (h *Hook) isPooled(volume string) bool {
	_, pooled := h.store.Volumes().Pooled(volume)
	return pooled
}

// confirm reads the orders again under which a unit was admitted. A machine that returns from a
// partition may have its lease back before its watch tells it that it is no longer the primary.
func (h *Hook) confirm(ctx context.Context, d demand) error {
	h.mu.Lock()
	orders := maps.Clone(h.orders)
	h.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	for _, name := range slices.Sorted(maps.Keys(orders)) {
		o := orders[name]
		if !d.uses(o) || o.Copies < 2 {
			continue
		}
		found, err := h.env.Store.Range(ctx, registry.Single(registry.ReplicaOrdersOf(h.env.Machine)+name))
		var now *registry.Dataset
		if err == nil && len(found.Records) > 0 {
			now, err = registry.Decode[registry.Dataset](found.Records[0])
		}
		if err == nil && now.GetTerm().Compare(o.Term) == 0 {
			continue
		}
		return fmt.Errorf("waits for the cluster store to confirm that this machine holds volume %s", firstVolume(o))
	}
	return nil
}

// Evicted says that another machine has become the primary of a unit's volumes. The unit stays
// assigned here if it can't run there, and systemd could start it on the old data: for a timer, or
// for a request that it had queued.
func (h *Hook) Evicted(ctx context.Context, u unit.Name, pooled []string) (bool, error) {
	h.mu.Lock()
	d, hasVolumes := h.users[u]
	d.volumes = slices.Concat(d.volumes, pooled)
	hasVolumes = hasVolumes || len(pooled) > 0
	replicated := d.copies || slices.ContainsFunc(slices.Collect(maps.Values(h.orders)), d.uses)
	// Copies= may be in another file. Until the orders are read, any volume may be replicated.
	mayBeReplicated := replicated || hasVolumes && !h.listed
	h.mu.Unlock()
	if !mayBeReplicated {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	found, err := h.env.Store.Range(ctx, registry.Prefix(registry.ReplicaOrdersOf(h.env.Machine)))
	if err != nil {
		return false, fmt.Errorf("read which volumes this machine holds: %w", err)
	}
	for _, rec := range found.Records {
		o, err := registry.Decode[registry.Dataset](rec)
		if err == nil && d.uses(o) && h.isDeposed(o) {
			return true, nil
		}
		if err == nil && slices.Contains(h.toKill(o), u) {
			return true, nil
		}
	}
	return false, nil
}

// isDeposed says that another machine is surely the primary. A restored record may name an earlier one.
func (h *Hook) isDeposed(o *registry.Dataset) bool {
	restored := o.Phase == registry.DatasetPhase_DATASET_RECOVERING || o.Term.GetEpoch() < h.env.Epoch()
	return !restored && o.Primary != string(h.env.Machine)
}

// leave notes that a unit no longer uses its volumes.
func (h *Hook) leave(u unit.Name) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, was := h.users[u]; was {
		delete(h.users, u)
		hook.Signal(h.toService)
	}
}

// checkServes says why units can't use a dataset here; empty: they can.
func (h *Hook) checkServes(name string, o *registry.Dataset) string {
	r, _ := registry.Decode[registry.DatasetReplica](registry.Record{Value: h.reports[name].Record}) // one that can't be read counts as none
	switch {
	case o.Removed:
		return "it is being removed"
	case o.InElection():
		return cmp.Or(o.Waits, "its copies are being compared")
	case o.Phase == registry.DatasetPhase_DATASET_HANDING_OVER:
		return "its last writes are on their way"
	case o.Primary != string(h.env.Machine):
		return "another machine holds it"
	case h.reports == nil:
		return replica.Unit + " does not answer"
	case !h.reports[name].Serves || r.GetTerm().Compare(o.Term) != 0 || !slices.Equal(r.GetVolumes(), o.Volumes):
		return cmp.Or(r.GetProblem(), "it is being put into the pool")
	}
	return ""
}

// noteChange wakes the units that wait. The lock is held.
func (h *Hook) noteChange() {
	close(h.changed)
	h.changed = make(chan struct{})
}
