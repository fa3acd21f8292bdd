package systemd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/godbus/dbus/v5"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

const (
	timerIface = "org.freedesktop.systemd1.Timer"
	jobIface   = "org.freedesktop.systemd1.Job"
)

// stampDir is where systemd keeps when timers with Persistent=yes last elapsed.
const stampDir = "/var/lib/systemd/timers"

// Properties of a timer. It has a next time for each clock that it goes by.
const (
	lastTrigger   = "LastTriggerUSec"
	nextRealtime  = "NextElapseUSecRealtime"
	nextMonotonic = "NextElapseUSecMonotonic"
)

// applyNext records when a timer elapses next, if properties say so: the earlier of its
// times. systemd reports both when one changes.
func applyNext(s *agent.Status, properties map[string]dbus.Variant) {
	read := func(name string) (us uint64, told bool) {
		v, told := properties[name]
		us, _ = v.Value().(uint64)
		if us == math.MaxUint64 {
			us = 0
		}
		return us, told
	}
	byClock, told := read(nextRealtime)
	sinceBoot, also := read(nextMonotonic)
	if !told && !also {
		return
	}
	s.NextTrigger = fromMicros(byClock)
	var now unix.Timespec
	if sinceBoot == 0 || unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) != nil {
		return
	}
	in := time.Duration(sinceBoot)*time.Microsecond - time.Duration(now.Nano())
	next := time.Unix(time.Now().Add(in).Round(time.Second).Unix(), 0) // by the second: two looks give the same
	if s.NextTrigger.IsZero() || next.Before(s.NextTrigger) {
		s.NextTrigger = next
	}
}

// stamp sets the time that systemd takes, as it starts a timer with Persistent=yes, for when
// that last elapsed.
func stamp(u unit.Name, last time.Time) error {
	path := stampPath(u)
	err := errors.Join(os.MkdirAll(stampDir, 0o755), markStamp(path), os.Chtimes(path, last, last))
	if err != nil {
		return fmt.Errorf("keep the last run of %s: %w", u, err)
	}
	return nil
}

func stampPath(u unit.Name) string { return filepath.Join(stampDir, "stamp-"+string(u)) }

// stampMark is the content of a stamp that only repeats what the cluster knows. systemd reads only a stamp's time.
const stampMark = "clusterd\n"

func isMarked(path string) bool {
	text, _ := os.ReadFile(path) // a stamp that is missing has no mark
	return string(text) == stampMark
}

// markStamp syncs, because a stamp that has lost its mark in a power cut would stay for ever.
func markStamp(path string) error {
	if isMarked(path) {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(stampMark)
	return errors.Join(err, f.Sync(), f.Close())
}

// markOwnStamp marks the stamp that systemd makes itself for a timer that starts without one.
func (d *Driver) markOwnStamp(u unit.Name) {
	made, err := os.Stat(stampPath(u))
	if err != nil || isMarked(stampPath(u)) {
		return // only Persistent=yes gives a timer a stamp
	}
	if err := stamp(u, made.ModTime()); err != nil {
		d.log.Warn("timer's stamp may outlast the timer", "unit", u, "error", err)
	}
}

// forgetMarkedStamp is for a timer that has left while the machine was off. Its file has gone with /run.
func (d *Driver) forgetMarkedStamp(u unit.Name) {
	if u.Type() == "timer" && isMarked(stampPath(u)) && d.taken(u) == "" {
		d.removeStamp(u)
	}
}

func (d *Driver) removeStamp(u unit.Name) {
	if err := os.Remove(stampPath(u)); err != nil && !errors.Is(err, os.ErrNotExist) {
		d.log.Warn("timer's stamp stays", "unit", u, "error", err)
	}
}

// forgetStamp deletes the stamp of a timer that leaves this machine. It must come before the timer's file goes.
func (d *Driver) forgetStamp(s agent.Action) {
	if s.Unit.Type() != "timer" || s.Desired.Target != registry.Target_GONE {
		return
	}
	text, _ := os.ReadFile(d.path(s.Unit)) // without it, the stamp is of no use
	if !needsStamp(s.Unit, text) {
		d.removeStamp(s.Unit)
	}
}

// needsStamp says whether a timer that returns would miss its stamp. The cluster knows the last run of
// all but global timers. Those of a set that was applied with --as rarely return.
func needsStamp(u unit.Name, text []byte) bool {
	f, err := unit.Parse(string(u), text)
	if err != nil {
		return false
	}
	options, _ := f.Options(u) // the cluster has checked them
	return options.Global && f.AppliedAs() == ""
}

// noteInterruption tells a stop that wants to know whether it is about to cut a run short. It
// returns whether the unit is still starting, as a job is until it has done its work.
func (b *bus) noteInterruption(ctx context.Context, stop agent.Request) (starting bool, err error) {
	if stop.Interrupts == nil {
		return false, nil
	}
	var active string
	var job struct {
		ID   uint32
		Path dbus.ObjectPath
	}
	path := unitPath(stop.Unit)
	// The job first: a start that waits for its turn may begin meanwhile.
	err = errors.Join(b.property(ctx, path, unitIface, "Job", &job), b.property(ctx, path, unitIface, "ActiveState", &active))
	switch {
	case isGone(err):
		return false, nil
	case err != nil:
		return false, err
	case active == "deactivating": // it cleans up after its run, or somebody else has noted this
	case active == "inactive", active == "failed":
		var kind string // an error: that job is over
		if job.ID != 0 && b.property(ctx, job.Path, jobIface, "JobType", &kind) == nil && kind == "start" {
			stop.Interrupts(true)
		}
	default:
		stop.Interrupts(true)
	}
	return active == "activating", nil
}
