package fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Service is the unit that those with Fencing=lease are bound to.
const Service = "cluster-lease.service"

// With a lease of 5 s, a machine that hears nothing ends its units after 10 s, and
// kills what is left of them after 15 s. The engine waits for those 15 s from when it sees
// that the lease is gone, which is 5 s after the machine last asked to keep it: so there
// is one lease's time to spare for systemd and for clocks.
const (
	heldFor = 2 // leases, from when the last acknowledged message was sent
	endMax  = 1 // leases, until all that is stopping is killed
)

// Moment is a time since the machine was booted, sleep included.
type Moment time.Duration

// Now reads the machine's clock where the service reads it, too.
func Now() (Moment, error) {
	text, err := os.ReadFile("/proc/uptime")
	if err != nil {
		return 0, fmt.Errorf("read the time since boot: %w", err)
	}
	up, _, _ := strings.Cut(string(text), " ")
	seconds, err := strconv.ParseFloat(up, 64)
	if err != nil {
		return 0, fmt.Errorf("read the time since boot: %w", err)
	}
	return Moment(seconds * float64(time.Second)), nil
}

// Switch is the fencing switch of a machine. Make it with New.
type Switch struct {
	// Clock is Now; simulated machines have another.
	Clock func() (Moment, error)

	disk        Disk
	dir         string
	lease, away time.Duration

	killing chan struct{} // holds a token while a goroutine looks for what is overdue

	mu      sync.Mutex
	lapses  lapses
	stopped []unit.Name          // by a fence that is not concluded yet
	dying   map[unit.Name]Moment // since when Settle has waited for each
	ending  bool                 // what is overdue is being killed
	term    registry.LeaseID     // the lease that permissions are given under; 0: none is held
	runs    map[unit.Name]bool   // for each unit that may start here: whether it ran when it was last seen

	evictions int // calls of Evict
}

// New makes the switch of a machine whose lease lasts that long, and whose units keep running for
// the time away after its clusterd was stopped. It keeps its files in dir and its units in unitDir.
func New(dir, unitDir string, lease, away time.Duration) (*Switch, error) {
	for _, dir := range []string{filepath.Join(dir, "allowed"), filepath.Join(dir, "timers"), filepath.Join(dir, grantedDir), filepath.Join(dir, lapsedDir), filepath.Join(dir, killedDir), unitDir} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, fmt.Errorf("set up the watchdog of fenced units: %w", err)
		}
	}
	return NewOn(realDisk{}, dir, unitDir, lease, away)
}

// NewOn is New for a machine with a disk of its own.
func NewOn(disk Disk, dir, unitDir string, lease, away time.Duration) (*Switch, error) {
	s := &Switch{Clock: Now, disk: disk, dir: dir, lease: lease, away: away, killing: make(chan struct{}, 1), runs: map[unit.Name]bool{}}
	program, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("set up the watchdog of fenced units: %w", err)
	}
	for path, text := range s.files(unitDir, program) {
		if has, err := disk.Read(path); err == nil && has == text {
			continue
		}
		if err := disk.Replace(path, text); err != nil {
			return nil, fmt.Errorf("set up the watchdog of fenced units: %w", err)
		}
	}
	names, err := s.Allowed()
	for _, u := range names {
		text, failed := disk.Read(s.allowed(string(u)))
		s.runs[u], err = text != atRest, errors.Join(err, failed)
	}
	return s, err
}

// Promise is what the machine tells the cluster.
func (s *Switch) Promise() registry.Fencing {
	return registry.Fencing{Within: (heldFor + endMax) * s.lease, Away: s.away}
}

// Feed keeps fenced units going: at the moment sent the machine asked to keep a lease, and
// that was acknowledged. Only call it when the machine counts as alive under this lease, and
// what it runs is still its own.
func (s *Switch) Feed(lease registry.LeaseID, sent Moment) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.term = lease
	s.noteFeed()
	return s.write(lease, sent+Moment(heldFor*s.lease))
}

// Leave is called when clusterd stops, and the cluster was told so, no earlier than the
// time in told. Fenced units go on then, unless the whole machine goes down, or has been
// out of touch for so long that they may be elsewhere.
func (s *Switch) Leave(told Moment, shutdown bool) error {
	until, lease := s.until()
	switch {
	case shutdown:
		return s.write(lease, min(until, told))
	case until <= told:
		return nil
	}
	// Granted units may be elsewhere much sooner, so the cluster must have answered before their deadline.
	if now, err := s.Clock(); err != nil || now >= s.shortUntil() {
		return s.writeBoth(lease, told+Moment(s.away), s.shortUntil())
	}
	return s.write(lease, told+Moment(s.away))
}

// Return ends what Leave has allowed, before the cluster is told that clusterd is back.
func (s *Switch) Return() error {
	now, err := s.Clock()
	if err != nil {
		return err
	}
	until, lease := s.until()
	if soon := now + Moment(heldFor*s.lease); until > soon {
		return s.writeBoth(lease, soon, min(s.shortOf(soon), s.shortUntil()))
	}
	return nil
}

// hundredth is what /proc/uptime counts in.
const hundredth = 10 * time.Millisecond

func (s *Switch) write(lease registry.LeaseID, until Moment) error {
	return s.writeBoth(lease, until, s.shortOf(until))
}

// shortOf is the deadline of granted units that goes with the machine's.
func (s *Switch) shortOf(until Moment) Moment {
	short := time.Duration(until) - max((heldFor-1)*s.lease-registry.GrantBeyondLease, 0)
	return Moment(short)
}

// shortUntil reads the registry's deadline for granted units.
func (s *Switch) shortUntil() Moment { return Leases{s.disk, s.dir, s.Clock}.Read().short }

func (s *Switch) writeBoth(lease registry.LeaseID, until, short Moment) error {
	text := fmt.Sprintf("%d %x %d\n", time.Duration(until)/hundredth, int64(lease), time.Duration(short)/hundredth)
	if err := s.disk.Replace(s.path(untilFile), text); err != nil {
		return fmt.Errorf("set the deadline of fenced units: %w", err)
	}
	return nil
}

// until reads until when fenced units go on, and the lease that they do so under. A
// deadline that can't be read is zero, with which no unit is held.
func (s *Switch) until() (Moment, registry.LeaseID) {
	text, err := s.disk.Read(s.path(untilFile))
	if err != nil {
		return 0, 0
	}
	var until, lease int64
	if _, err := fmt.Sscanf(text, "%d %x", &until, &lease); err != nil {
		return 0, 0
	}
	return Moment(time.Duration(until) * hundredth), registry.LeaseID(lease)
}

// Under says whether fenced units go on under a lease: the machine counted as alive with
// it, even if that was under an earlier clusterd.
func (s *Switch) Under(lease registry.LeaseID) bool {
	_, under := s.until()
	return lease != 0 && under == lease
}

// Held says whether fenced units may run at this moment.
func (s *Switch) Held() bool {
	until, _ := s.until()
	now, err := s.Clock()
	return err == nil && now < until
}

// Lost says that the lease is gone. Until the next Feed nothing is allowed any more.
func (s *Switch) Lost() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.term = 0
}

// ErrNoLease says that the machine doesn't count as alive, so that fenced units can't start.
var ErrNoLease = errors.New("this machine has no lease from the cluster at the moment")

// Allow lets a unit start here if the function sure, which asks the registry, finds that
// this is its place, and the machine has counted as alive the whole time. starts says that the agent
// is about to start it; otherwise a timer may, or a unit that requires it.
func (s *Switch) Allow(u unit.Name, p Permit, starts bool, sure func() error) error {
	s.mu.Lock()
	term := s.term
	evictions := s.evictions
	s.mu.Unlock()
	if term == 0 {
		return ErrNoLease
	}
	if err := sure(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term != term || s.ending {
		return ErrNoLease
	}
	if s.evictions != evictions {
		return ErrNoLease
	}
	if err := s.note(u, starts || s.runs[u]); err != nil {
		return err
	}
	return s.bind(u, p)
}

// atRest is the content of the permission of a unit that has ended, failed or was stopped by hand.
const atRest = "rest\n"

func (s *Switch) note(u unit.Name, runs bool) error {
	text := ""
	if !runs {
		text = atRest
	}
	s.runs[u] = runs
	return s.disk.Replace(s.allowed(string(u)), text)
}

// Saw is told for each unit whether it runs. One that has stopped for another reason than
// that the cluster is out of reach isn't among those to start again.
func (s *Switch) Saw(u unit.Name, runs bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if did, allowed := s.runs[u]; !allowed || did == runs {
		return nil
	}
	if !runs && s.mayHaveStopped(u) {
		return nil
	}
	return s.note(u, runs)
}

// ToRun are the units that are to run again once the cluster is back.
func (s *Switch) ToRun() []unit.Name {
	s.mu.Lock()
	defer s.mu.Unlock()
	var names []unit.Name
	for u, runs := range s.runs {
		if runs {
			names = append(names, u)
		}
	}
	slices.Sort(names)
	return names
}

// Revives says that a unit was ended because there was no lease, and is to run again.
func (s *Switch) Revives(u unit.Name) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runs[u] && s.endedFor(u)
}

// Allowed are the units that may start here.
func (s *Switch) Allowed() ([]unit.Name, error) { return s.namesIn(s.allowed("")) }

// Allows says whether a unit may start here.
func (s *Switch) Allows(u unit.Name) bool { return s.has(s.allowed(string(u))) }

// Forbid takes a unit's permission back.
func (s *Switch) Forbid(u unit.Name) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.runs[u] && (s.Ended() || s.has(filepath.Join(s.dir, lapsedDir, string(u)))) {
		s.stopped = append(s.stopped, u)
	}
	delete(s.runs, u)
	if err := s.disk.Remove(s.allowed(string(u))); err != nil {
		return fmt.Errorf("revoke the permission for %s to start: %w", u, err)
	}
	return nil
}

// Ended says whether fenced units were ended here since Settle.
func (s *Switch) Ended() bool {
	return s.has(s.path("ended"))
}

// EndedFile exists while [Switch.Ended] is true of the switch in dir.
func EndedFile(dir string) string { return filepath.Join(dir, "ended") }

// Kill kills all processes of units at once, and names the units that had any.
type Kill func(ctx context.Context, units ...unit.Name) ([]unit.Name, error)

// KillOverdue kills the processes of fenced units that should have ended by now. The service
// does that as well; on a machine that stood still, this is quicker. Overdue says whether they
// should have ended. Until it is done none of them starts, but nothing else waits.
func (s *Switch) KillOverdue(ctx context.Context, kill Kill) (killed []unit.Name, overdue bool, err error) {
	select {
	case s.killing <- struct{}{}:
		defer func() { <-s.killing }()
	case <-ctx.Done():
		return nil, false, ctx.Err()
	}
	if overdue, err = s.beginKilling(); !overdue {
		return nil, false, err
	}
	names, failed := s.boundToMachine()
	if len(names) > 0 {
		var left error
		killed, left = kill(ctx, names...)
		failed = errors.Join(failed, left)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ending = false
	return killed, true, errors.Join(err, failed)
}

// beginKilling says whether units are overdue. If so, none starts until they are killed.
func (s *Switch) beginKilling() (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	late, err := s.overdue()
	if s.ending = late; !late {
		return false, err
	}
	if names, _ := s.boundToMachine(); len(names) > 0 { // KillOverdue reports the error
		// The service may not notice: after a standstill it still sleeps, and then finds a new lease.
		err = s.disk.Replace(s.path("ended"), "")
	}
	return late, err
}

func (s *Switch) overdue() (bool, error) {
	until, _ := s.until()
	now, err := s.Clock()
	return err == nil && until != 0 && now > until+Moment(endMax*s.lease), err
}

// EndNow ends all units that are bound to the machine's lease without any delay, and returns once that is done.
func (s *Switch) EndNow(ctx context.Context, kill Kill) error {
	mark := s.path("atonce")
	if err := s.disk.Replace(mark, ""); err != nil {
		return fmt.Errorf("end fenced units: %w", err)
	}
	names, err := s.boundToMachine()
	ran, failed := kill(ctx, append(names, Service)...)
	if err := errors.Join(err, failed); err != nil {
		return fmt.Errorf("end fenced units: %w", err)
	}
	for slices.Contains(ran, Service) {
		if !s.has(mark) {
			return nil
		}
		if !backoff.Sleep(ctx, hundredth) {
			return fmt.Errorf("end fenced units: %w", ctx.Err())
		}
	}
	return s.disk.Remove(mark)
}

// Settle says that those that were ended, and are still to run here, will be started. running are
// the units that were not found stopped. If the freezer has just killed one of them, systemd has yet
// to notice, and [Switch.Ended] stays true.
func (s *Switch) Settle(running ...unit.Name) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := errors.Join(s.disk.Remove(s.path(grantedEnded)), s.disk.Remove(s.path("ended")))
	dying, failed := s.anyDying(running) // after the removal, since the freezer writes in the other order
	if dying {
		err = errors.Join(err, noteGrantedEnded(s.disk, s.dir))
	}
	if err = errors.Join(err, failed); err != nil {
		return fmt.Errorf("forget that fenced units were ended: %w", err)
	}
	return nil
}

// anyDying forgets the killed units that have stopped, or have run on for so long that systemd must
// have restarted them. The lock is held.
func (s *Switch) anyDying(running []unit.Name) (bool, error) {
	killed, err := s.namesIn(s.path(killedDir))
	now, noClock := s.Clock()
	before := s.dying
	s.dying = map[unit.Name]Moment{}
	for _, u := range killed {
		since := cmp.Or(before[u], now)
		if slices.Contains(running, u) && time.Duration(now-since) < lapseKept {
			s.dying[u] = since
		} else {
			err = errors.Join(err, s.disk.Remove(filepath.Join(s.dir, killedDir, string(u))))
		}
	}
	return len(s.dying) > 0, errors.Join(err, noClock)
}

func (s *Switch) has(path string) bool {
	_, err := s.disk.Read(path)
	return err == nil
}

func (s *Switch) path(name string) string    { return filepath.Join(s.dir, name) }
func (s *Switch) allowed(name string) string { return filepath.Join(s.dir, "allowed", name) }

// DropIn is what a unit's drop-in begins with: it binds those with Fencing=lease to the
// switch. When the machine goes down, they stop before clusterd tells the cluster so. The
// token rises whenever the unit comes to another machine.
func (s *Switch) DropIn(u unit.Name, b Binding, token uint64) string {
	const bound = "[Unit]\nBindsTo=%[1]s\nAfter=%[1]s clusterd.service\nAssertPathExists=%[2]s\n"
	text := ""
	switch b {
	case ToMachine:
		text = fmt.Sprintf(bound, Service, s.allowed("%n"))
	case ToVolumes:
		text = fmt.Sprintf(bound, VolumesService, s.allowed("%n")) + "AssertPathExists=!" + filepath.Join(s.dir, lapsedDir, "%n") + "\n"
	}
	if u.Type() == "service" {
		text += fmt.Sprintf("[Service]\nEnvironment=%s=%d\n", unit.FenceToken, token)
	}
	return text
}
