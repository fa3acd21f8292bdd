package member

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/machine"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/registry/store/membership"
)

// Supervisor starts this machine's etcd member, and decides what to do when it can't run.
type Supervisor struct {
	Etcd         etcd.MemberConfig
	DataDir      string
	RunDir       string
	Peers        *Peers
	Certificates *identity.Certificates
	Starting     func()                // is called before each start of the member
	Report       func(agent.Condition) // passes the state of the member and its disk on to the cluster
	Log          *slog.Logger

	mu          sync.Mutex
	fault       membership.Fault
	diskWarning diskWarning
}

// EtcdConfig says how this machine's etcd member runs.
func EtcdConfig(c config.Config, id *identity.Identity) etcd.MemberConfig {
	dir := identity.PKI(c.DataDir)
	return etcd.MemberConfig{
		Machine: id.Machine, Dir: c.EtcdDir(), Token: id.Cluster,
		Listen: id.ListenHostPort(c.PeerPort), Advertise: id.HostPort(c.PeerPort),
		CertFile: dir.File(pki.PeerCertificate), KeyFile: dir.File(pki.PeerKey), CAFile: dir.File(pki.PeerCACertificate),
		QuotaBytes: int64(c.EtcdQuotaMiB) << 20, Election: c.EtcdElection,
	}
}

// start starts this machine's etcd member; own is its record when it is
// to join the members now.
func (s *Supervisor) start(ctx context.Context, own *registry.Member) (*etcd.Member, error) {
	s.Starting()
	if err := s.Certificates.PreparePeer(time.Now()); err != nil {
		return nil, fmt.Errorf("prepare this machine's etcd member: %w", err)
	}
	config := s.Etcd
	config.InitialCluster, config.Dying, config.Log = own.GetInitialCluster(), s.RecordCrash, s.Log
	first := !etcd.Initialised(config.Dir)
	member, err := etcd.StartMember(ctx, config)
	if err == nil && first {
		// A new member knows no leader for a moment, and calls would fail as if the
		// majority was lost. One with data may really have lost it, and must not wait.
		select {
		case <-member.Ready():
		case <-member.Done():
		case <-ctx.Done():
		case <-time.After(firstElectionMax):
		}
	}
	return member, err
}

// firstElectionMax is how long a new member is given to find a leader before it is used.
const firstElectionMax = 3 * time.Second

// Stop stops a member, and waits for a few seconds at most.
func Stop(member *etcd.Member) error {
	ctx, cancel := context.WithTimeout(context.Background(), stopMax)
	defer cancel()
	return member.Stop(ctx)
}

// stopMax bounds how long the member may take to stop.
const stopMax = 5 * time.Second

// Abandon is Stop for a member whose address is gone. It waits until the data is
// closed, but not for the listener, which takes two more seconds to give up its connections.
// The machine's lease is not kept meanwhile.
func Abandon(member *etcd.Member) error {
	stopped := make(chan error, 1)
	go func() { stopped <- Stop(member) }()
	select {
	case <-member.Done():
		return nil
	case err := <-stopped:
		return err
	}
}

// ErrResume ends the ordinary role, so that the member is started with the data it has.
var ErrResume = errors.New("retrying to start this machine's etcd member")

// Reconcile takes the next step about this machine's etcd member, and returns the member
// if that step started a new one. read says that the registry has answered, and own is its record
// of the member.
func (s *Supervisor) Reconcile(ctx context.Context, read bool, own *registry.Member) (*etcd.Member, error) {
	f, dir := s.Fault(), s.Etcd.Dir
	if f.IsSet() && f.Reason == "" && time.Since(f.Since) > leaveLimit {
		f.Reason = "it exited unexpectedly"
		s.setFault(f)
	}
	local := membership.Local{Answered: read, Record: own, HasData: etcd.Initialised(dir), HasSpace: s.hasSpace(f.SpaceBytes), Fault: f, Now: time.Now()}
	switch local.Next() {
	case membership.ReportNoSpace:
		s.setFault(membership.Fault{Reason: membership.DiskFull, Since: f.Since, SpaceBytes: f.SpaceBytes})
	case membership.StartNew:
		s.setFault(membership.Fault{Lost: f.Lost, Since: f.Since, Tries: f.Tries + 1})
		var member *etcd.Member
		err := s.Certificates.Promote(ctx)
		if err == nil {
			member, err = s.start(ctx, own)
		}
		if err != nil && f.Tries >= joinTries {
			s.setFault(membership.FaultOf(err.Error(), time.Now()))
		}
		return member, err
	case membership.Resume:
		if f.Reason == membership.DiskFull {
			s.Log.Info("the etcd member is started again", s.event("has space for its etcd member again")...)
		}
		s.setFault(membership.Fault{})
		return nil, ErrResume
	case membership.GiveUp:
		if !local.HasData {
			f = membership.FaultOf("its data is gone", local.Now)
		}
		f.Lost = own.EtcdId
		s.setFault(f)
	case membership.PutAside:
		aside, err := etcd.PutAside(dir)
		if err != nil { // so that another machine takes its place
			s.setFault(membership.FaultOf(err.Error(), local.Now))
			return nil, err
		}
		s.Log.Warn("not an etcd member any more", "data", aside)
		s.setFault(membership.Fault{Lost: f.Lost, Since: local.Now})
		return s.Reconcile(ctx, read, own)
	case membership.ClearFault:
		s.setFault(membership.Fault{})
		return nil, s.Certificates.Demote(local.Now)
	case membership.StayOrdinary:
		return nil, s.Certificates.Demote(local.Now)
	}
	return nil, nil
}

// Resume starts this machine's etcd member with the data it has. After a fault it
// returns no member and no error: the machine is an ordinary one then, and calls Reconcile.
func (s *Supervisor) Resume(ctx context.Context) (*etcd.Member, error) {
	switch {
	case s.Fault().IsSet():
	case !s.hasSpace(0): // etcd would end the whole process
		s.setFault(membership.Fault{Reason: membership.DiskFull, Since: time.Now()})
	default:
		member, err := s.start(ctx, nil)
		var network *net.OpError // says nothing against its data
		if err == nil || ctx.Err() != nil || errors.As(err, &network) {
			return member, err
		}
		s.setFault(membership.FaultOf(err.Error(), time.Now()))
	}
	if len(s.Peers.Gates()) == 0 { // the cluster has not begun yet
		return nil, fmt.Errorf("start the etcd member in %s: %s", s.DataDir, s.Fault().Reason)
	}
	return nil, nil
}

// Fault says why the member doesn't run.
func (s *Supervisor) Fault() membership.Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fault
}

// ClearFault records that the member runs.
func (s *Supervisor) ClearFault() { s.setFault(membership.Fault{}) }

func (s *Supervisor) setFault(f membership.Fault) {
	s.mu.Lock()
	was := s.fault
	s.fault = f
	s.mu.Unlock()
	if f.Reason != "" && f.Reason != was.Reason {
		s.Log.Error("this control machine works without its etcd member; see clusterctl help cluster-store", s.event("has no working etcd member: "+f.Reason)...)
	}
	if f != was {
		s.ReportCondition()
	}
}

// event turns a log entry into an event about this machine, which clusterctl events shows.
func (s *Supervisor) event(state string) []any {
	return []any{"machine", s.Etcd.Machine, "hostname", identity.Hostname(), "state", state, registry.EventKey, registry.EventMachine}
}

// ReportCondition reports what the cluster is to know of the member and the disk.
func (s *Supervisor) ReportCondition() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Report(agent.Condition{
		MemberFault: s.fault.Reason, MemberLost: s.fault.Lost, WasControl: etcd.WasPutAside(s.Etcd.Dir),
		DiskPercent: s.diskWarning.percent, DiskInodes: s.diskWarning.inodes, DiskUsers: s.diskWarning.users,
	})
}

const (
	spaceBytesMin = 16 << 20 // must be free for the etcd member to start
	joinTries     = 15       // two seconds apart; then a new member counts as one that doesn't start
	// leaveLimit is how long the others may take to record that they have removed this member,
	// which ends it. That takes an election if this machine led.
	leaveLimit = 20 * time.Second
)

// hasSpace says whether the etcd member has spaceBytesMin on its disk, and at least so many bytes.
func (s *Supervisor) hasSpace(bytes uint64) bool {
	disk, err := s.disk()
	return err != nil || disk.FreeBytes >= max(bytes, spaceBytesMin) // the code that writes there reports what is wrong
}

// disk is the one that the etcd member writes to, or would.
func (s *Supervisor) disk() (machine.Disk, error) {
	if disk, err := machine.DiskOf(s.Etcd.Dir); err == nil {
		return disk, nil
	}
	return machine.DiskOf(s.DataDir)
}

// The etcd member runs in clusterd's process, and ends it when it can't go on. Its last
// messages are kept in a file, so that the next clusterd can start without it. The file
// is in memory, because the disk may be what is full.
func (s *Supervisor) crashFile() string { return filepath.Join(s.RunDir, "crash") }

// crashPrefix begins the file when etcd has said why it ends.
const crashPrefix = "etcd member: "

// RecordCrashes returns why the etcd member ended the last clusterd, if it did, and
// arranges for the same to be recorded for this one.
func (s *Supervisor) RecordCrashes() (membership.Fault, error) {
	f, err := os.OpenFile(s.crashFile(), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return membership.Fault{}, fmt.Errorf("record crashes: %w", err)
	}
	defer f.Close()
	const enough = 64 << 10 // for the first goroutine
	output, err := io.ReadAll(io.LimitReader(f, enough))
	if err == nil {
		err = f.Truncate(0)
	}
	if err == nil {
		err = debug.SetCrashOutput(f, debug.CrashOptions{})
	}
	if err == nil { // a core dump would hold the cluster's keys
		err = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	}
	if err != nil {
		return membership.Fault{}, fmt.Errorf("record crashes: %w", err)
	}
	// Go's usual end after a panic is exit code 2. That is also the code of a wrong
	// configuration, after which systemd doesn't start clusterd again. This makes it SIGABRT.
	debug.SetTraceback("crash")
	return faultAfter(string(output), time.Now()), nil
}

// Crashed takes the result of RecordCrashes as the member's fault.
func (s *Supervisor) Crashed(f membership.Fault) { s.setFault(f) }

// faultAfter reads the crash file.
func faultAfter(output string, now time.Time) membership.Fault {
	why, member := strings.CutPrefix(output, crashPrefix)
	if !member {
		why, member = etcd.Crashed(output)
	}
	if !member {
		return membership.Fault{}
	}
	why, _, _ = strings.Cut(why, "\n")
	return membership.FaultOf(why, now)
}

// RecordCrash keeps the etcd member's last messages.
func (s *Supervisor) RecordCrash(why string) {
	if err := os.WriteFile(s.crashFile(), []byte(crashPrefix+why+"\n"), 0o600); err != nil {
		s.Log.Error("the next clusterd won't know why the etcd member ended", "error", err)
	}
}

// ErrEnded says that the etcd member ended by itself, as one does that is
// no longer a member.
var ErrEnded = fmt.Errorf("this machine's etcd member exited unexpectedly: %w", agent.ErrHandover)

// askMembersEach is how often a control machine without a quorum asks the
// others whether it is still an etcd member.
const askMembersEach = 10 * time.Second

// AwaitRemoval returns ErrEnded when a running member has ended or was removed, and nil when ctx
// ends. A member that was removed before it knew any peer is not told so, and would wait for a
// quorum forever, so it asks.
func (s *Supervisor) AwaitRemoval(ctx context.Context, m *etcd.Member) error {
	isMember := func(ctx context.Context) (bool, error) { return s.Peers.isMember(ctx, m.ID()) }
	return awaitRemoval(ctx, m.Done(), m.Connection().HasLeader, isMember, s.Log)
}

func awaitRemoval(ctx context.Context, ended <-chan struct{}, hasLeader func() bool, isMember func(context.Context) (bool, error), log *slog.Logger) error {
	tick := time.NewTicker(askMembersEach)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ended:
			return ErrEnded
		case <-tick.C:
		}
		if hasLeader() {
			continue
		}
		switch member, err := isMember(ctx); {
		case err != nil:
			log.Debug("no quorum, and no other control machine reports a cause", "error", err)
		case !member && !hasLeader(): // otherwise it was an election, and the answer needed this member's vote
			return ErrEnded
		}
	}
}

// Ended deals with a member that has ended by itself. Unless the others confirm its removal, which
// they may not have recorded yet, that is a fault.
func (s *Supervisor) Ended(ctx context.Context, id uint64, ended error) {
	if err := s.PutAsideIfRemoved(ctx, id, ended); err != nil {
		s.Log.Debug("etcd member ended", "error", err)
		s.setFault(membership.Fault{Since: time.Now(), Unfit: true})
	}
}

// PutAsideIfRemoved puts the data of this machine's etcd member aside when the other
// control machines say that it is no longer a member, as after it died while it
// was joining. The machine is an ordinary one then. Unless they say so, nothing
// is touched, and the error is returned.
func (s *Supervisor) PutAsideIfRemoved(ctx context.Context, id uint64, ended error) error {
	member, err := s.Peers.isMember(ctx, id)
	if err != nil {
		return fmt.Errorf("%w: %w", ended, err)
	}
	if member {
		return ended
	}
	aside, err := etcd.PutAside(s.Etcd.Dir)
	if err != nil {
		return fmt.Errorf("%w: %w", ended, err)
	}
	s.Log.Warn("no etcd member any more: an ordinary machine now", "data", aside)
	return nil
}
