package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// presence keeps this machine's records and its lease.
type presence struct {
	*Config
	again   chan struct{} // asks to look at the machine's records again
	doubted atomic.Bool   // the cluster may not count the machine as alive, in spite of its lease
	hasRead atomic.Bool   // register has begun to read the machine's records
	// What has changed of the machine's record since the agent was made; nil: nothing.
	metadata  atomic.Pointer[map[string]string]
	reboot    atomic.Pointer[RebootWish]
	learner   atomic.Pointer[registry.LearnerReport]
	condition atomic.Pointer[Condition]
	network   atomic.Pointer[OwnNetwork]
	paths     atomic.Pointer[[]*registry.PathFault]
	firewall  atomic.Int32 // a registry.Firewall

	registered func()           // called when the registry did not know the machine, and does now
	epoch      func() uint64    // the cluster's; see hook.Env
	wasUnknown bool             // that call is due: a registration may succeed although its answer is lost
	lease      registry.LeaseID // 0: none, or gone
	logged     registry.LeaseID // the last lease with which the log says "registered"
	outdated   bool             // a change of the machine's record is still to be written
	leaseWatch leaseWatch
	staleness  staleness
	contact    contact
	fence      *fencing // nil: this machine has no fenced units

	recorded *registry.Machine // the machine's record, as verify last read it
	takenAt  time.Time         // when verify last saw the identity in use
}

// askVersion adds systemd's version to what the cluster is told of this machine.
func (a *Agent) askVersion(ctx context.Context) {
	if a.Version == nil {
		return
	}
	retry(ctx, func() bool {
		version, err := a.Version(ctx)
		if err == nil {
			a.Machine.Facts[registry.FactSystemd] = version
		} else if ctx.Err() == nil {
			a.Log.Warn("service manager does not answer", "error", fmt.Errorf("ask for its version: %w", err))
		}
		return err == nil
	})
}

// hold keeps an earlier clusterd's lease until this one does so itself. Before that it
// asks systemd, which may be busy for longer than the lease lasts.
func (p *presence) hold(ctx context.Context, until <-chan struct{}) {
	lease := p.storedLease()
	if lease == 0 {
		return
	}
	ticker := time.NewTicker(p.KeepAlive)
	defer ticker.Stop()
	for {
		sent, err := p.keepAlive(ctx, lease)
		if errors.Is(err, registry.ErrLeaseGone) {
			return
		}
		if err == nil {
			p.fence.feedInherited(lease, sent)
		}
		select {
		case <-until:
			return // also when the next one is due
		default:
		}
		select {
		case <-until:
			return
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// run keeps the machine's records and lease until ctx ends, or until the machine
// was removed from the cluster, which is ErrRemoved, or a clone has taken its place while
// its lease was gone, which is ErrDuplicate.
func (p *presence) run(ctx context.Context) error {
	present := false
	for pause := retryFirst; ; {
		sent := time.Now()
		err := p.heartbeat(ctx, &present)
		p.noteContact(sent, err)
		next := p.KeepAlive
		if errors.Is(err, ErrDuplicate) {
			if err := p.verify(ctx); err != nil && ctx.Err() == nil {
				return err
			}
		}
		if errors.Is(err, registry.ErrRemoved) {
			return err
		}
		if err != nil {
			next, pause = pause, backoff.Double(pause, retryFirst, p.KeepAlive)
			if time.Since(sent) >= p.KeepAlive { // it timed out, and the next keep-alive is due
				next = retryFirst
			}
			p.Log.Debug("machine not kept alive", "error", err)
		} else {
			pause = retryFirst
			p.leaseWatch.answered(sent, time.Now())
			p.staleness.noteHeartbeat()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-p.again:
			p.outdated = true
		case <-time.After(next):
		}
	}
}

// heartbeat keeps the lease, and checks the machine's records once for each lease.
func (p *presence) heartbeat(ctx context.Context, present *bool) error {
	ctx, cancel := context.WithTimeout(ctx, max(p.LeaseTTL/2, time.Second)) // all of it: keep-alives wait meanwhile
	defer cancel()
	sent := p.fence.now()
	if p.lease != 0 {
		var err error
		sent, err = p.keepAlive(ctx, p.lease)
		if err != nil && !errors.Is(err, registry.ErrLeaseGone) {
			return fmt.Errorf("keep lease: %w", err)
		}
		if err != nil {
			p.Log.Info("machine's lease expired", "machine", p.ID)
			p.lease, *present = 0, false
			p.fence.lost()
		}
	}
	if p.lease == 0 {
		id, err := p.Store.Grant(ctx, 0, p.LeaseTTL)
		if err != nil {
			return fmt.Errorf("make lease: %w", err)
		}
		if err := p.keepLease(id); err != nil {
			p.Log.Warn("lease not saved for a restart of clusterd", "error", err)
		}
	}
	if p.doubted.Swap(false) {
		*present = false
	}
	if *present {
		p.fence.feedAgain(p.lease, sent)
		if !p.outdated {
			return nil
		}
	}
	if err := p.register(ctx); err != nil {
		*present = *present && registry.Unanswered(err)
		return err
	}
	if err := p.fence.begin(ctx, p.lease, sent); err != nil {
		return err
	}
	*present, p.outdated = true, false
	if p.logged != p.lease { // the records are also written when a fact has changed
		p.logged = p.lease
		p.Log.Info("machine registered", "machine", p.ID, "address", p.Machine.Address)
	}
	return nil
}

// keepAlive returns the moment from which the deadlines of fenced units count. A lease from before
// MachineLease= was raised ends sooner than the fence assumes, so that moment is earlier by as much.
func (p *presence) keepAlive(ctx context.Context, lease registry.LeaseID) (fence.Moment, error) {
	ctx, cancel := context.WithTimeout(ctx, max(p.KeepAlive, time.Second))
	defer cancel()
	sent := p.fence.now()
	ttl, err := p.Store.KeepAlive(ctx, lease)
	if err == nil && sent != 0 {
		sent -= fence.Moment(max(p.LeaseTTL-ttl, 0))
	}
	return sent, err
}

// handleRecord handles a change of one of the machine's own records. When they are no
// longer what register makes of them, register must look again: a mark that
// another clusterd left late, or a registry that lost or spoiled them.
func (p *presence) handleRecord(e registry.Event) {
	wrong := e.Deleted
	switch e.Key {
	case registry.AwayKey(p.ID):
		wrong = !e.Deleted
	case registry.AliveKey(p.ID):
		_, err := registry.Decode[registry.Alive](e.Record)
		wrong = e.Deleted || err != nil
	case registry.MachineKey(p.ID):
		_, err := registry.Decode[registry.Machine](e.Record)
		wrong = e.Deleted || err != nil
	}
	if wrong {
		p.recheck()
	}
}

// SetMetadata changes what the machine says about itself, for units to ask for.
func (a *Agent) SetMetadata(metadata map[string]string) {
	a.presence.metadata.Store(&metadata)
	a.presence.update()
}

// OwnNetwork is the machine's addresses and routes, as last seen. A nil one leaves its record as it is.
type OwnNetwork struct {
	Addresses, Routes atomic.Pointer[[]string]
}

// SetNetwork has the machine's record follow n. Call it again after each change of n.
func (a *Agent) SetNetwork(n *OwnNetwork) {
	a.presence.network.Store(n)
	a.presence.update()
}

func (n *OwnNetwork) copyTo(record *registry.Machine) {
	if addresses := n.Addresses.Load(); addresses != nil {
		record.Addresses = *addresses
	}
	if routes := n.Routes.Load(); routes != nil {
		record.Routes = *routes
	}
}

// SetPathFaults changes the closed network paths in the machine's record.
func (a *Agent) SetPathFaults(faults []*registry.PathFault) {
	a.presence.paths.Store(&faults)
	a.presence.update()
}

// SetFirewall changes what the machine's record says of its firewall.
func (a *Agent) SetFirewall(firewall registry.Firewall) {
	if a.presence.firewall.Swap(int32(firewall)) != int32(firewall) {
		a.presence.update()
	}
}

// SetLearner changes the report of the machine's copy of the registry. The agent owns it afterwards.
func (a *Agent) SetLearner(report *registry.LearnerReport) {
	a.presence.learner.Store(report)
	a.presence.update()
}

// RebootWish is why this machine's system wants a reboot, empty if it doesn't, and whether
// the cluster may do that now, by itself.
type RebootWish struct {
	Why string
	Now bool
}

// SetRebootWish tells the cluster whether this machine wants a reboot.
func (a *Agent) SetRebootWish(wish RebootWish) {
	a.presence.reboot.Store(&wish)
	a.presence.update()
}

// Condition is the state of this machine's etcd member and disk; the fields are those of its record.
type Condition struct {
	MemberFault string
	MemberLost  uint64
	DiskPercent uint32
	DiskInodes  bool
	DiskUsers   string
	WasControl  bool
}

// SetCondition tells the cluster that the Condition has changed.
func (a *Agent) SetCondition(c Condition) {
	a.presence.condition.Store(&c)
	a.presence.update()
}

// recheck has the machine's records compared with the registry's again. Fenced units get no more
// time until that is done.
func (p *presence) recheck() {
	p.doubted.Store(true)
	p.update()
}

// update has a change of the machine's record written. Fenced units don't depend on that write.
func (p *presence) update() { hook.Signal(p.again) }

// register writes those of the machine's records that are not as they should be.
func (p *presence) register(ctx context.Context) error {
	if changed := p.metadata.Load(); changed != nil {
		p.Machine.Metadata = *changed
	}
	if n := p.network.Load(); n != nil {
		n.copyTo(p.Machine)
	}
	if faults := p.paths.Load(); faults != nil {
		p.Machine.PathFaults = *faults
	}
	p.Machine.Firewall = registry.Firewall(p.firewall.Load())
	if report := p.learner.Load(); report != nil {
		p.Machine.Learner = report
	}
	if wish := p.reboot.Load(); wish != nil {
		p.Machine.RebootNeeded, p.Machine.RebootsNow = wish.Why, wish.Now
	}
	if c := p.condition.Load(); c != nil {
		p.Machine.MemberFault, p.Machine.MemberLost, p.Machine.DiskPercent = c.MemberFault, c.MemberLost, c.DiskPercent
		p.Machine.WasControl = c.WasControl
		p.Machine.DiskInodes = c.DiskInodes
		p.Machine.DiskUsers = c.DiskUsers
	}
	p.hasRead.Store(true)
	known, _, err := readOwn[registry.Machine](ctx, p.Store, registry.MachineKey(p.ID))
	if err != nil {
		return err
	}
	alive, rec, err := readOwn[registry.Alive](ctx, p.Store, registry.AliveKey(p.ID))
	if err != nil {
		return err
	}
	if err := p.contested(known, alive, rec); err != nil {
		return err
	}
	_, away, err := readOwn[registry.Away](ctx, p.Store, registry.AwayKey(p.ID))
	if err != nil {
		return err
	}
	p.wasUnknown = p.wasUnknown || known == nil
	var ops []registry.Op
	// A record that is younger than a restore tells the leader that this machine has reported since.
	restored := alive == nil && p.epoch != nil && p.epoch() > 1
	if wanted := p.withFaults(withUnknown(p.Machine, known)); restored || known == nil || !proto.Equal(known, wanted) {
		ops = append(ops, registry.Op{Key: registry.MachineKey(p.ID), Value: registry.Encode(wanted)})
	}
	if alive == nil || alive.Incarnation != p.Incarnation || rec.Lease != p.lease {
		value := registry.Encode(&registry.Alive{Incarnation: p.Incarnation})
		ops = append(ops, registry.Op{Key: registry.AliveKey(p.ID), Value: value, Lease: p.lease})
	}
	if away.Key != "" {
		ops = append(ops, registry.Op{Delete: registry.Single(registry.AwayKey(p.ID))})
	}
	if away.Key != "" {
		if err := p.fence.back(); err != nil {
			return err
		}
	}
	if len(ops) > 0 {
		if err := p.commit(ctx, rec, ops); err != nil {
			return fmt.Errorf("register machine %s: %w", p.ID, err)
		}
	}
	if p.wasUnknown && p.registered != nil {
		p.registered()
	}
	p.wasUnknown = false
	return nil
}

// commit writes the machine's records, unless it was removed: then it has to join again, and
// doesn't come back by itself. alive is the record as it was read: of two boots that find the
// identity free, one gets it.
func (p *presence) commit(ctx context.Context, alive registry.Record, ops []registry.Op) error {
	removed := registry.RemovedKey(p.ID)
	_, err := p.Store.Commit(ctx, []registry.Precondition{{Key: removed}, {Key: registry.AliveKey(p.ID), Modified: alive.Modified}}, ops)
	if !errors.Is(err, registry.ErrPrecondition) {
		return err
	}
	if _, mark, _ := readRecord[registry.Removed](ctx, p.Store, removed); mark.Key != "" {
		return registry.ErrRemoved
	}
	return err
}

// ReportFaults tells the cluster that the result of [Config].Faults has changed.
func (a *Agent) ReportFaults() { a.presence.update() }

// withFaults adds the present faults to a copy of the machine's record.
func (p *presence) withFaults(record *registry.Machine) *registry.Machine {
	if p.Faults != nil {
		proto.Merge(record, &registry.Machine{Facts: p.Faults()})
	}
	return record
}

// withUnknown is machine with the fields of known that newer software wrote.
func withUnknown(machine, known *registry.Machine) *registry.Machine {
	wanted := proto.CloneOf(machine)
	wanted.Version = registry.RecordVersion
	if known != nil {
		wanted.ProtoReflect().SetUnknown(known.ProtoReflect().GetUnknown())
	}
	return wanted
}

// leave tells the cluster that this clusterd stops. With shutdown, the machine
// goes down, and the lease ends at once, so that its units can move.
func (p *presence) leave(ctx context.Context, shutdown bool) error {
	away := &registry.Away{SinceUnixMs: time.Now().UnixMilli(), Shutdown: shutdown, Incarnation: p.Incarnation}
	op := registry.Op{Key: registry.AwayKey(p.ID), Value: registry.Encode(away)}
	told := p.fence.now()
	_, err := p.Store.Commit(ctx, []registry.Precondition{{Key: registry.RemovedKey(p.ID)}}, []registry.Op{op})
	switch {
	case errors.Is(err, registry.ErrPrecondition):
		return nil // nobody waits for a machine that was removed
	case err != nil:
		return fmt.Errorf("mark machine %s away: %w", p.ID, err)
	}
	p.fence.leave(told, shutdown)
	if !shutdown || p.lease == 0 {
		return nil
	}
	if err := p.Store.Revoke(ctx, p.lease); err != nil {
		return fmt.Errorf("end lease of machine %s: %w", p.ID, err)
	}
	return nil
}

// storedLease is the lease that an earlier clusterd of this boot had; 0: none.
func (p *presence) storedLease() registry.LeaseID {
	b, _ := os.ReadFile(leasePath(p.RunDir))
	id, err := strconv.ParseInt(strings.TrimSpace(string(b)), 16, 64)
	if err != nil {
		return 0
	}
	return registry.LeaseID(id)
}

func (p *presence) keepLease(id registry.LeaseID) error {
	p.lease = id
	if err := os.MkdirAll(p.RunDir, 0o755); err != nil {
		return err
	}
	return atomicfile.Write(leasePath(p.RunDir), []byte(strconv.FormatInt(int64(id), 16)+"\n"), 0o644)
}

// readRecord reads one record; nil without an error when it is not there.
func readRecord[T any, P interface {
	*T
	registry.Message
}](ctx context.Context, store registry.Records, key string) (P, registry.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, hook.AnswerMax)
	defer cancel()
	snapshot, err := store.Range(ctx, registry.Single(key))
	if err != nil {
		return nil, registry.Record{}, fmt.Errorf("read %s: %w", key, err)
	}
	if len(snapshot.Records) == 0 {
		return nil, registry.Record{}, nil
	}
	m, err := registry.Decode[T, P](snapshot.Records[0])
	return m, snapshot.Records[0], err
}

// readOwn is readRecord for a record of the machine's own, which register writes again if it
// can't be read.
func readOwn[T any, P interface {
	*T
	registry.Message
}](ctx context.Context, store registry.Records, key string) (P, registry.Record, error) {
	m, rec, err := readRecord[T, P](ctx, store, key)
	if errors.Is(err, registry.ErrUnreadable) {
		err = nil
	}
	return m, rec, err
}
