package fence

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/clusterd/clusterd/unit"
)

const (
	// A freezer looks this often while all is well, and while a unit is past its deadline.
	lookEvery       = time.Second
	lookLapsedEvery = 100 * time.Millisecond
	// unansweredMax is after how many calls in a row systemd counts as hanging in a frozen cgroup.
	unansweredMax = 3
)

// Processes is what a [Freezer] needs of its machine.
type Processes interface {
	// Cgroup returns the directory by which a unit can be frozen; empty: it has no process, or can't be.
	Cgroup(u unit.Name) string
	// SetFrozen takes effect at once: no process of a frozen cgroup returns from the kernel.
	SetFrozen(cgroup string, frozen bool) error
	// Stopping returns those of some units that systemd is trying to stop, if it answers in time.
	Stopping(ctx context.Context, units []unit.Name) (stopping []unit.Name, answered bool)
	// End kills units, and says whether systemd has taken the request not to restart them.
	End(ctx context.Context, units []unit.Name) (stopped bool, err error)
}

// Freezer freezes granted units at their deadlines, and thaws them when their lease returns. It
// kills those that can't be frozen, and those that have lost their permission.
type Freezer struct {
	Leases
	Processes Processes
	Log       *slog.Logger

	frozen     map[unit.Name]string // with their cgroups
	ended      map[unit.Name]bool   // since they last had a lease and a permission
	deadline   Moment               // that the last look returned
	polledAt   Moment
	unanswered int // calls of Stopping in a row
}

// Look enforces the deadlines. It returns when to look again, and until when at the latest a unit
// may run if that is not done; 0: none runs. After an error the process must end, and systemd then
// kills all granted units.
func (f *Freezer) Look(ctx context.Context) (again time.Duration, deadline Moment, err error) {
	if f.frozen == nil {
		f.frozen, f.ended = map[unit.Name]string{}, map[unit.Name]bool{}
	}
	names, err := f.Disk.Names(filepath.Join(f.Dir, grantedDir))
	deadlines := f.Read() // before the permissions: the agent revokes those before it renews the lease
	now, noClock := f.Clock()
	if err = errors.Join(err, noClock); err != nil {
		return 0, 0, err
	}
	var toEnd []unit.Name
	again = lookEvery
	for _, name := range names {
		u := unit.Name(name)
		until := deadlines.Of(u)
		switch {
		case name[0] == '.': // a file that is being written
		case now >= until:
			again = min(again, lookLapsedEvery)
			if !f.hold(u) {
				toEnd = append(toEnd, u)
			}
		case f.isRevoked(u):
			toEnd = append(toEnd, u)
		default:
			err = errors.Join(err, f.release(u))
			again = min(again, time.Duration(until-now))
			if deadline == 0 || until < deadline {
				deadline = until
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, min(timeForSystemd(now, f.deadline), timeForSystemd(now, deadline)))
	defer cancel()
	f.deadline = deadline
	toEnd = append(toEnd, f.stopping(ctx, now)...)
	err = errors.Join(err, f.end(ctx, toEnd, deadlines, now), f.forgetOthers(names))
	done, _ := f.Clock() // it has just been read
	return max(again-time.Duration(done-now), 0), deadline, err
}

// timeForSystemd is how long a look may wait for systemd, and still feed a watchdog that is set by a deadline.
func timeForSystemd(now, deadline Moment) time.Duration {
	if deadline == 0 {
		return math.MaxInt64
	}
	return time.Duration(deadline-now) + freezeMax/2
}

func (f *Freezer) has(dir string, u unit.Name) bool {
	_, err := f.Disk.Read(filepath.Join(f.Dir, dir, string(u)))
	return err == nil
}

// mark keeps a unit from starting, and tells the script that cleans up what to thaw.
func (f *Freezer) mark(u unit.Name, cgroup string) error {
	return f.Disk.Replace(filepath.Join(f.Dir, lapsedDir, string(u)), cgroup+"\n")
}

// hold returns false if a unit that is past its deadline has to be ended.
func (f *Freezer) hold(u unit.Name) bool {
	if f.ended[u] && f.has(lapsedDir, u) { // without the mark, it may have started again
		return true
	}
	delete(f.ended, u)
	if cgroup, was := f.frozen[u]; was {
		return f.Processes.Cgroup(u) == cgroup && f.Processes.SetFrozen(cgroup, true) == nil
	}
	how, _ := f.Disk.Read(filepath.Join(f.Dir, grantedDir, string(u)))
	cgroup := f.Processes.Cgroup(u)
	if how == neverFreeze {
		cgroup = ""
	}
	if f.mark(u, cgroup) != nil || cgroup == "" {
		return false
	}
	f.frozen[u] = cgroup
	if f.Processes.SetFrozen(cgroup, true) != nil {
		return false
	}
	f.Log.Warn("unit frozen", "unit", u, "reason", "neither the cluster store nor all standbys of its volumes answer")
	return true
}

// isRevoked says that a unit has lost its permission, and is not ended yet. See [Switch.bind].
func (f *Freezer) isRevoked(u unit.Name) bool {
	if f.ended[u] || f.has("allowed", u) {
		return false
	}
	_ = f.mark(u, f.frozen[u]) // without it, a start that comes at this moment is stopped
	return !f.has("allowed", u) && f.has(grantedDir, u)
}

// release lets a unit with a lease run.
func (f *Freezer) release(u unit.Name) error {
	if cgroup, was := f.frozen[u]; was {
		if err := f.Processes.SetFrozen(cgroup, false); err != nil {
			return err
		}
		f.Log.Info("unit thawed", "unit", u, "reason", "its lease has returned")
	}
	delete(f.frozen, u)
	if f.ended[u] && f.has("allowed", u) {
		delete(f.ended, u)
	}
	return f.Disk.Remove(filepath.Join(f.Dir, lapsedDir, string(u)))
}

// stopping returns the frozen units that are being stopped, which would take until their timeouts.
// Since version 256, systemd spawns ExecStop= right into the cgroup, and hangs until that process runs
// or is killed: https://github.com/systemd/systemd/pull/33117. So a silent systemd may be stopping any.
func (f *Freezer) stopping(ctx context.Context, now Moment) []unit.Name {
	if len(f.frozen) == 0 {
		f.unanswered = 0
		return nil
	}
	if time.Duration(now-f.polledAt) < lookEvery {
		return nil
	}
	f.polledAt = now
	var frozen []unit.Name
	for u := range f.frozen {
		frozen = append(frozen, u)
	}
	slices.Sort(frozen)
	stopping, answered := f.Processes.Stopping(ctx, frozen)
	if answered {
		f.unanswered = 0
		return stopping
	}
	f.unanswered++
	if f.unanswered < unansweredMax {
		return nil
	}
	return frozen
}

// end notes first that units were ended, so that the agent starts those again that still belong here.
func (f *Freezer) end(ctx context.Context, units []unit.Name, deadlines Deadlines, now Moment) (err error) {
	if len(units) == 0 {
		return nil
	}
	for _, u := range units {
		if now >= deadlines.Of(u) {
			err = errors.Join(err, f.Disk.Replace(filepath.Join(f.Dir, killedDir, string(u)), ""), noteGrantedEnded(f.Disk, f.Dir))
		}
	}
	f.Log.Warn("units ended, if they ran", "units", units, "reason", "they may run on another machine")
	stopped, failed := f.Processes.End(ctx, units)
	if failed != nil {
		return errors.Join(err, failed)
	}
	for _, u := range units {
		if cgroup, was := f.frozen[u]; was { // for ExecStopPost=
			err = errors.Join(err, f.Processes.SetFrozen(cgroup, false), f.mark(u, ""))
		}
		delete(f.frozen, u)
		f.ended[u] = stopped // else the next look kills it again
	}
	return err
}

// forgetOthers cleans up after units that have left the machine.
func (f *Freezer) forgetOthers(granted []string) error {
	marked, err := f.Disk.Names(filepath.Join(f.Dir, lapsedDir))
	for _, name := range marked {
		if !slices.Contains(granted, name) {
			err = errors.Join(err, f.release(unit.Name(name)))
		}
	}
	for u := range f.ended {
		if !slices.Contains(granted, string(u)) {
			delete(f.ended, u)
		}
	}
	return err
}
