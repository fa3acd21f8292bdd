package replica

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/secrets"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const retryAfter = 500 * time.Millisecond

// Run relays orders and reports.
func (h *Hook) Run(ctx context.Context) {
	var parts sync.WaitGroup
	defer parts.Wait()
	parts.Go(func() { h.followOrders(ctx) })
	parts.Go(func() { h.restartForJoins(ctx) })
	parts.Go(func() { h.writeReports(ctx) })
	parts.Go(func() { h.followDismissals(ctx) })
	for {
		if _, needed := h.currentOrders(); needed {
			if err := h.talk(ctx); ctx.Err() == nil {
				h.env.Log.Debug("no connection to "+replica.Unit, "error", err)
				h.noteLostService()
			}
			hook.Signal(h.toService)
			backoff.Sleep(ctx, retryAfter)
		}
		select {
		case <-ctx.Done():
			return
		case <-h.toService:
		}
	}
}

// followOrders begins again after a restore. The agent may not notice the same restore and replace
// the hook: by the time of its own audit, the registry may have passed the old revision.
func (h *Hook) followOrders(ctx context.Context) {
	for errors.Is(h.followUntilRestore(ctx), registry.ErrRestored) && backoff.Sleep(ctx, retryAfter) {
	}
}

// followUntilRestore keeps earlier orders until a complete list lacks them.
func (h *Hook) followUntilRestore(ctx context.Context) error {
	h.mu.Lock()
	unlisted := maps.Clone(h.orders)
	h.mu.Unlock()
	prefix := registry.ReplicaOrdersOf(h.env.Machine)
	take := func(events []registry.Event, last bool) {
		h.mu.Lock()
		defer h.mu.Unlock()
		for _, e := range events {
			name := strings.TrimPrefix(e.Key, prefix)
			joining := h.orders[name].GetJoining()
			delete(h.orders, name)
			delete(unlisted, name)
			if o, err := registry.Decode[registry.Dataset](e.Record); !e.Deleted && err == nil && o.Primary != "" {
				h.orders[name] = o
			}
			if !slices.Equal(joining, h.orders[name].GetJoining()) {
				h.nextAttempt()
				h.forgetJoinRestarts(name, joining, h.orders[name])
			}
		}
		if last {
			for name := range unlisted {
				delete(h.orders, name)
			}
			h.listed = true
		}
		if h.reports == nil {
			hook.Signal(h.toRegistry) // see lapsed
		}
		h.noteChange()
		hook.Signal(h.toService)
	}
	return registry.Follow(ctx, h.env.Reader, []registry.Range{registry.Prefix(prefix)}, registry.Following{
		Snapshot: func(_ registry.Range, p registry.Part) {
			var events []registry.Event
			for _, rec := range p.Records {
				events = append(events, registry.Event{Record: rec})
			}
			take(events, p.Last)
		},
		Changes: func(_ registry.Range, c registry.Changes) {
			if len(c.Events) > 0 {
				take(c.Events, false)
			}
		},
		Audit: registry.AuditTime,
	}, h.env.Log)
}

// currentOrders returns false while the service is not needed, or it is too early to tell it anything.
func (h *Hook) currentOrders() (orders replica.Orders, needed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	orders = replica.Orders{Machine: string(h.env.Machine), PKI: h.pki, FenceEnded: h.fenceEnded, Datasets: map[string]replica.Order{}}
	orders.Secrets, orders.Pool = secrets.Dir(h.env.RunDir), h.Pool
	orders.SharedDisk = h.SharedDisk
	orders.Cluster, orders.Epoch = h.Cluster, h.env.Epoch()
	for name, o := range h.orders {
		if o = withoutErasures(o, h.env.Epoch()); o == nil {
			continue
		}
		var users []unit.Name
		for _, d := range h.users {
			if d.uses(o) {
				users = append(users, d.unit)
			}
		}
		slices.Sort(users)
		// A unit that can't run on the next primary stays here, and needs this machine as a standby to
		// get its data back. The service still waits for running containers.
		order := replica.Order{Record: registry.Encode(o), InUse: len(users) > 0 && !h.isDeposed(o), Users: users}
		if len(o.Joining) > 0 {
			order.Attempt, order.Starting = h.attempt, h.starting(o.Joining)
		}
		order.Starters, order.Fresh = h.startersAndFresh(o)
		orders.Datasets[name] = order
	}
	_, err := os.Stat(h.store.Volumes().PoolDir()) // a restored registry may not know what is in it
	return orders, h.listed && h.adopted && h.env.Epoch() != 0 && (len(h.orders) > 0 || err == nil)
}

func dial(ctx context.Context) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "unix", replica.Socket)
}

// talk serves one connection to the service.
func (h *Hook) talk(ctx context.Context) error {
	conn, err := h.Dial(ctx)
	h.noSocket.Store(errors.Is(err, fs.ErrNotExist))
	if h.noSocket.Load() {
		hook.Signal(h.toRegistry)
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	context.AfterFunc(ctx, func() { conn.Close() })
	var reader sync.WaitGroup
	defer reader.Wait()
	if h.Relay != nil {
		reader.Go(func() {
			if err := h.Relay(ctx); err != nil {
				h.env.Log.Warn("backups can't ask the cluster for their repository", "error", err)
			}
		})
	}
	reader.Go(func() {
		defer h.takeReports(nil)
		for from := json.NewDecoder(conn); ; {
			reports := replica.Reports{}
			if err := from.Decode(&reports); err != nil {
				cancel(err)
				return
			}
			h.takeReports(reports)
		}
	})
	for to := json.NewEncoder(conn); ; {
		if orders, needed := h.currentOrders(); needed {
			if err := to.Encode(orders); err != nil {
				cancel(err)
			}
		}
		select {
		case <-ctx.Done():
			cancel(nil)
			return context.Cause(ctx)
		case <-h.toService:
		}
	}
}

func (h *Hook) takeReports(reports replica.Reports) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if reports != nil {
		clear(h.inSyncUntil)
		h.outage = outage{}
	}
	onlyRenewed := false
	for name, r := range reports {
		if len(r.JoinBlockers) > 0 {
			hook.Signal(h.toJoin)
		}
		h.inSyncUntil[name] = r.InSyncUntil
		onlyRenewed = onlyRenewed || !r.InSyncUntil.Equal(h.reports[name].InSyncUntil)
	}
	onlyRenewed = onlyRenewed && maps.EqualFunc(reports, h.reports, replica.Report.Equal)
	h.reports = reports
	h.noteChange()
	hook.Signal(h.toRegistry)
	if !onlyRenewed {
		h.volumesChanged()
	}
}

// Recheck implements [hook.Rechecker].
func (h *Hook) Recheck() { h.ReportAgain() }

// ReportAgain has the reports compared with the registry's.
func (h *Hook) ReportAgain() {
	h.forgotten.Store(true)
	hook.Signal(h.toRegistry)
	hook.Signal(h.toService)
}

// writeReports keeps the registry's reports equal to the service's.
func (h *Hook) writeReports(ctx context.Context) {
	var written map[string][]byte // nil: not known
	var lapse <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.toRegistry:
		case <-lapse:
		}
		lapsed, next := h.lapsed()
		if lapse = nil; !next.IsZero() {
			lapse = time.After(time.Until(next))
		}
		h.mu.Lock()
		reports := h.reports
		isDown := h.noSocket.Load() || h.outage.isStall()
		h.mu.Unlock()
		if h.forgotten.Swap(false) {
			written = nil
		}
		if hasNews := reports != nil || isDown || len(lapsed) > 0; !hasNews || h.env.Epoch() == 0 {
			continue
		}
		var err error
		if written, err = h.write(ctx, reports, written, lapsed...); err != nil {
			h.env.Log.Debug("copies of volumes not reported", "error", err)
			backoff.Sleep(ctx, retryAfter)
			hook.Signal(h.toRegistry)
		}
	}
}

// write returns what the registry has afterwards.
func (h *Hook) write(ctx context.Context, reports replica.Reports, has map[string][]byte, lapsed ...string) (map[string][]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	prefix := registry.ReplicaReportsOf(h.env.Machine)
	if has == nil {
		found, err := h.env.Store.Range(ctx, registry.Prefix(prefix))
		if has = map[string][]byte{}; err != nil {
			return nil, err
		}
		for _, rec := range found.Records {
			has[rec.Key] = rec.Value
		}
	}
	if reports == nil {
		reports = h.withoutService(has)
	}
	wanted := map[string][]byte{}
	var ops []registry.Op
	for _, name := range slices.Sorted(maps.Keys(reports)) {
		key := prefix + name
		wanted[key] = overLast(reports[name].Record, has[key])
		wanted[key] = h.withKill(name, wanted[key])
		if slices.Contains(lapsed, name) {
			wanted[key] = withoutInSync(wanted[key])
		}
		if !bytes.Equal(has[key], wanted[key]) {
			ops = append(ops, registry.Op{Key: key, Value: wanted[key]})
		}
	}
	for key := range has {
		if wanted[key] == nil {
			ops = append(ops, registry.Op{Delete: registry.Single(key)})
		}
	}
	for batch := range slices.Chunk(ops, registry.OpsMin) {
		if _, err := h.env.Store.Commit(ctx, nil, batch); err != nil {
			return nil, err
		}
	}
	return wanted, nil
}
