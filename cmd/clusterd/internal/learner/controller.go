package learner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/member"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/membership"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	checkEach   = 10 * time.Second
	stampEach   = time.Minute      // while the registry doesn't change
	gracePeriod = 30 * time.Second // with a learner that doesn't start or is behind, before that is a fault
	// failurePause follows a learner's failure, which may end clusterd each time.
	failurePause = time.Minute
)

// Controller keeps this machine's copy of the registry. Exists and Advice may be called at any time,
// and its other methods by one goroutine.
type Controller struct {
	Hostname  string                      // this machine's, for the advice
	Etcd      etcd.MemberConfig           // as for a member of this machine, with the copy's Dir
	FetchKeys func(context.Context) error // gets the cluster's keys, and the learner's certificate
	Report    func(Report)                // is called when that changes
	Settle    time.Duration               // before a new copy is begun: machines often join together, and three need none
	Log       *slog.Logger

	running   *etcd.Member
	reported  Report
	lost      uint64
	notBefore time.Time // of the next start
	troubled  time.Time // since when it is not up to date; zero: it is
	isSilent  bool      // the registry has not answered the last time
}

// Report has the fields of [registry.LearnerReport].
type Report struct {
	Synced, Lost uint64
	Fault        string
}

// Exists says whether this machine has a copy, or has begun one.
func (k *Controller) Exists() bool {
	_, err := os.Stat(k.Etcd.Dir)
	return err == nil
}

// Advice says what can be done here when no control machine answers; empty without a copy.
// It names this machine, because the reader may be on another computer.
func (k *Controller) Advice() string {
	if ReadStamp(k.Etcd.Dir).Complete.IsZero() {
		return ""
	}
	return k.Hostname + " has a copy of the cluster store; if the control machine is permanently lost, run as root on " + k.Hostname + ": " +
		"systemctl stop clusterd && clusterd recover && systemctl start clusterd"
}

// Begin takes over from the last clusterd. crash is set if the learner ended that one.
func (k *Controller) Begin(crash membership.Fault) {
	switch stamp := ReadStamp(k.Etcd.Dir); {
	case crash.IsSet():
		k.fail(stamp.EtcdID, crash)
	case !stamp.Complete.IsZero():
		k.report(Report{Synced: stamp.EtcdID})
	}
}

func (k *Controller) fail(id uint64, f membership.Fault) {
	if f.Unfit {
		k.lost = id
	}
	k.notBefore = time.Now().Add(failurePause)
	k.report(Report{Lost: k.lost, Fault: f.Reason})
}

func (k *Controller) report(r Report) {
	if r == k.reported {
		return
	}
	if r.Fault != "" && r.Fault != k.reported.Fault {
		k.Log.Warn("the copy of the cluster store is not kept up to date", "reason", r.Fault)
	}
	k.reported = r
	k.Report(r)
}

// Reconcile takes the next step, and says when to call it again if the records under
// [registry.ClusterPrefix], which view has, don't change.
func (k *Controller) Reconcile(ctx context.Context, store registry.Store, view registry.View) time.Duration {
	_, isMember := view.Get(registry.MemberKey(k.Etcd.Machine))
	isChosen := registry.Lookup[registry.Learner](view, registry.LearnerKey).GetMachine() == string(k.Etcd.Machine)
	if isMember || !isChosen && !k.Exists() {
		epoch := registry.Lookup[registry.Cluster](view, registry.ClusterKey).GetEpoch()
		k.end(ReadStamp(k.Etcd.Dir).isNewerThan(epoch, view.Revision()))
		return time.Hour
	}
	asked := time.Now()
	s, err := k.observe(ctx, store, view)
	if err != nil {
		if k.isSilent { // the control machine may come back with older data, which must not meet this learner
			k.Stop()
		}
		k.isSilent, k.troubled = true, time.Time{}
		return time.Second
	}
	k.isSilent = false
	again, err := k.do(ctx, s, asked)
	if err == nil {
		return again
	}
	if k.troubled.IsZero() {
		k.troubled = asked
	}
	if time.Since(k.troubled) < gracePeriod {
		return time.Second
	}
	k.report(Report{Fault: membership.FaultOf(err.Error(), asked).Reason})
	return checkEach
}

func (k *Controller) observe(ctx context.Context, store registry.Store, view registry.View) (situation, error) {
	if k.running != nil {
		select {
		case <-k.running.Done(): // as after its removal
			k.lost = k.running.ID()
			k.Stop()
		default:
		}
	}
	ctx, cancel := context.WithTimeout(ctx, member.RecordMax)
	defer cancel()
	found, err := store.Range(ctx, registry.Single(registry.LearnerKey))
	if err != nil {
		return situation{}, err
	}
	s := situation{
		epoch: registry.Lookup[registry.Cluster](view, registry.ClusterKey).GetEpoch(), revision: found.Revision, stamp: ReadStamp(k.Etcd.Dir),
		hasDir: k.Exists(), hasData: etcd.Initialised(k.Etcd.Dir), isRunning: k.running != nil, lost: k.lost, freeBytes: math.MaxUint64,
	}
	if disk, err := machine.DiskOf(filepath.Dir(k.Etcd.Dir)); err == nil {
		s.freeBytes = disk.FreeBytes
	}
	for _, rec := range found.Records {
		record, err := registry.Decode[registry.Learner](rec)
		if err != nil { // the leader writes it again
			return s, err
		}
		if record.Machine == string(k.Etcd.Machine) {
			s.record = record
		}
	}
	return s, nil
}

func (k *Controller) do(ctx context.Context, s situation, asked time.Time) (again time.Duration, err error) {
	switch s.next() {
	case preserve:
		k.Stop()
		k.report(Report{Fault: "the control machine's cluster store is older than the copy"})
		if !s.stamp.Ahead {
			s.stamp.Ahead = true
			err = s.stamp.Write(k.Etcd.Dir)
		}
	case discard:
		return 0, k.remove(false)
	case giveUp:
		k.Stop()
		k.report(Report{Lost: s.record.EtcdId, Fault: k.reported.Fault})
	case pause:
		k.Stop()
		k.report(Report{Fault: fmt.Sprintf("less than %d MiB of its disk are free", startBytesMin>>20)})
	case start:
		if k.notBefore.IsZero() && !s.hasData {
			k.notBefore = asked.Add(k.Settle)
		}
		if wait := time.Until(k.notBefore); wait > 0 {
			return wait, nil
		}
		return 0, k.start(ctx, s)
	case compare:
		err = k.compare(ctx, s, asked)
	}
	return checkEach, err
}

func (k *Controller) start(ctx context.Context, s situation) (err error) {
	if !s.hasData {
		if err := (Stamp{EtcdID: s.record.EtcdId, Epoch: s.epoch}).Write(k.Etcd.Dir); err != nil {
			return err
		}
	}
	if err := k.FetchKeys(ctx); err != nil {
		return err
	}
	config := k.Etcd
	config.Machine, config.InitialCluster = membership.CopyName(config.Machine), s.record.InitialCluster
	config.QuotaBytes, config.Log = etcd.NoQuota, k.Log
	k.running, err = etcd.StartMember(ctx, config)
	if err == nil || ctx.Err() != nil {
		return err
	}
	if _, isNetwork := errors.AsType[*net.OpError](err); s.hasData && !isNetwork {
		k.fail(s.record.EtcdId, membership.FaultOf(err.Error(), time.Now()))
	}
	return err
}

// compare stamps the copy if it has all that the registry had when it was asked.
func (k *Controller) compare(ctx context.Context, s situation, asked time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for !k.running.IsReady() || k.running.Revision() < s.revision {
		if !backoff.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("the control machine's changes don't arrive at %s", k.Etcd.Advertise)
		}
	}
	if s.revision != s.stamp.Revision || asked.Sub(s.stamp.Complete).Abs() >= stampEach {
		s.stamp.Complete, s.stamp.Revision = asked, s.revision
		if err := s.stamp.Write(k.Etcd.Dir); err != nil {
			return err
		}
	}
	k.troubled = time.Time{}
	k.report(Report{Synced: s.stamp.EtcdID})
	return nil
}

// Stop stops the learner. Its data stays.
func (k *Controller) Stop() {
	if k.running == nil {
		return
	}
	if err := member.Stop(k.running); err != nil {
		k.Log.Warn("the etcd learner is slow to stop", "error", err)
	}
	k.running = nil
}

// remove stops the learner, and deletes the copy. One that is newer than the registry, or was
// found so before, is renamed instead.
func (k *Controller) remove(isNewer bool) error {
	k.Stop()
	stamp := ReadStamp(k.Etcd.Dir)
	if !isNewer && !stamp.Ahead {
		return os.RemoveAll(k.Etcd.Dir)
	}
	aside := fmt.Sprintf("%s.newer-%x-%d", k.Etcd.Dir, stamp.EtcdID, stamp.Revision)
	k.Log.Warn("the copy has changes that the cluster store has lost, so it is kept aside", "data", aside)
	return atomicfile.Rename(k.Etcd.Dir, aside)
}

// Discard stops the learner, and deletes the copy. One with changes that the registry has lost is kept aside.
func (k *Controller) Discard() { k.end(false) }

func (k *Controller) end(isNewer bool) {
	if err := k.remove(isNewer); err != nil {
		k.Log.Warn("copy of the cluster store not deleted", "error", err)
	}
	k.troubled = time.Time{}
	k.report(Report{})
}
