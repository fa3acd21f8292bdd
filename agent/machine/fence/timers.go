package fence

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// TimersService keeps timers from starting anything while the machine is cut off. It must
// run from the first call of KeepTimer on.
const TimersService = "cluster-timers.service"

const timersUnit = head + `[Unit]
Description=Timers of the cluster start nothing while this machine is cut off
StartLimitIntervalSec=0

[Service]
Type=exec
ExecStart=/bin/sh %s
Restart=always
OOMScoreAdjust=-1000
CPUWeight=1000
`

// timersScript uses a drop-in to block the units that timers start, since the timers then go on as they
// are. What they were to start meanwhile is started once it is allowed again: systemd has noted that an
// assertion failed since the drop-in was written. What is noted of a unit comes before its drop-in, and
// goes after it: if the script is killed at any point, it resumes where it was.
const timersScript = head + `cd %[1]s || exit 1
control=%[2]s
asserted() { systemctl show --property=AssertTimestampMonotonic --value -- "$1"; }

hold() {
	for timer in timers/*; do
		read -r unit <"$timer" && [ ! -e "$control/$unit.d/%[3]s" ] || continue
		mkdir -p "$control/$unit.d" held-back && : >reload
		[ -s "held-back/$unit" ] || asserted "$unit" >"held-back/$unit"
		printf '[Unit]\nAssertPathExists=/the-cluster-can-be-reached\n' >"$control/$unit.d/%[3]s"
		echo "<4>no word from the cluster: $unit waits until it is back, or is started elsewhere"
	done
	[ ! -e reload ] || ! systemctl daemon-reload || rm reload
}

release() {
	for file in held-back/*; do
		unit=${file#*/}
		rm -f "$control/$unit.d/%[3]s"
		rmdir "$control/$unit.d" 2>/dev/null
	done
	systemctl daemon-reload || return
	for timer in timers/*; do
		read -r unit <"$timer" && read -r before <"held-back/$unit" || continue
		systemctl is-active --quiet -- "${timer#*/}" || continue
		[ "$(systemctl show --property=AssertResult --value -- "$unit")" = no ] || continue
		[ "$(asserted "$unit")" != "$before" ] || continue
		echo "its timer elapsed while the cluster was out of reach: $unit starts now"
		systemctl start --no-block -- "$unit"
	done
	rm -rf held-back reload
}

while :; do
	if left=$(. ./held && echo "$left"); then
		[ ! -e held-back ] || release
		[ "$left" -lt %[4]d ] || left=%[4]d
	else
		hold
		left=50
	fi 2>/dev/null
	sleep "$((left / 100)).$(printf %%02d $((left %% 100)))"
done
`

// holdDropIn is the drop-in by which timersScript blocks a unit, below controlDir.
const holdDropIn = "50-cluster-lease.conf"

func controlDir(unitDir string) string { return filepath.Clean(unitDir) + ".control" }

// Clear removes what a switch has left in dir, and lets go the units that it held back, as a
// boot does. Its services must not run.
func Clear(dir, unitDir string) error {
	held, err := realDisk{}.Names(filepath.Join(dir, "held-back"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, u := range held {
		if err := (realDisk{}).Remove(filepath.Join(controlDir(unitDir), u+".d", holdDropIn)); err != nil {
			return err
		}
	}
	return os.RemoveAll(dir)
}

// KeepTimer makes a timer start its unit only while the machine may run what is fenced.
func (s *Switch) KeepTimer(timer, starts unit.Name) error {
	path, text := s.timer(timer), string(starts)+"\n"
	if has, err := s.disk.Read(path); err == nil && has == text {
		return nil
	}
	if err := s.disk.Replace(path, text); err != nil {
		return fmt.Errorf("prevent %s from starting units while this machine is cut off: %w", timer, err)
	}
	return nil
}

// ForgetTimer ends what KeepTimer did.
func (s *Switch) ForgetTimer(timer unit.Name) error {
	if err := s.disk.Remove(s.timer(timer)); err != nil {
		return fmt.Errorf("forget %s: %w", timer, err)
	}
	return nil
}

// Timers are those that KeepTimer keeps.
func (s *Switch) Timers() ([]unit.Name, error) { return s.namesIn(s.path("timers")) }

// HoldsBack says whether a unit can't start because its timer is kept from starting it.
func (s *Switch) HoldsBack(u unit.Name) bool {
	return s.has(filepath.Join(s.path("held-back"), string(u)))
}

// AwaitRelease waits while a unit can't start because its timer is kept from starting it. When
// the machine is back, that takes a moment more. After a lease's time it returns ErrNoLease.
func (s *Switch) AwaitRelease(ctx context.Context, u unit.Name) error {
	const pause = 100 * time.Millisecond
	for range s.lease / pause {
		if !s.HoldsBack(u) {
			return nil // most often there is none
		}
		if !backoff.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
	return ErrNoLease
}

func (s *Switch) timer(name unit.Name) string { return filepath.Join(s.path("timers"), string(name)) }

// namesIn are the units that have a file in a directory.
func (s *Switch) namesIn(dir string) ([]unit.Name, error) {
	files, err := s.disk.Names(dir)
	if err != nil {
		return nil, fmt.Errorf("list fenced units: %w", err)
	}
	var names []unit.Name
	for _, name := range files {
		if !strings.HasPrefix(name, ".") { // one that is being written
			names = append(names, unit.Name(name))
		}
	}
	return names, nil
}
