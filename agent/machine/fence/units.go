package fence

import (
	"fmt"
	"path/filepath"
	"time"
)

// files are the switch's units and their programs, by path. They are shell scripts because
// these need the least when a machine is out of memory. They create files with true, not with a colon,
// whose failure on a full /run would end the shell.
func (s *Switch) files(unitDir, program string) map[string]string {
	return map[string]string{
		filepath.Join(unitDir, Service):        fmt.Sprintf(switchUnit, s.path("held"), s.path("watch"), s.lease/time.Second),
		filepath.Join(unitDir, killer):         fmt.Sprintf(killerUnit, s.path("kill")),
		filepath.Join(unitDir, TimersService):  fmt.Sprintf(timersUnit, s.path("timers-watch")),
		filepath.Join(unitDir, VolumesService): fmt.Sprintf(volumesUnit, program, s.dir, s.lease, s.path("volumes-end")),
		s.path("volumes-end"):                  fmt.Sprintf(volumesEndScript, s.dir),
		s.path("timers-watch"):                 fmt.Sprintf(timersScript, s.dir, controlDir(unitDir), holdDropIn, s.lease/hundredth),
		s.path("held"):                         fmt.Sprintf(heldScript, s.path(untilFile)),
		s.path("watch"):                        fmt.Sprintf(watchScript, s.path("held"), s.lease/hundredth, s.path("ended")),
		s.path("kill"):                         fmt.Sprintf(killScript, s.dir, endMax*s.lease/hundredth, Service),
	}
}

const killer = "cluster-lease-end.service"

const head = "# Written by clusterd; changes here are lost.\n"

// While the switch hangs, systemd's watchdog ends it at the moment that it last read. It refuses a
// restart, as by needrestart after an upgrade, because all bound units would restart with it.
const switchUnit = head + `[Unit]
Description=This machine is in touch with its cluster
StopWhenUnneeded=yes
RefuseManualStop=yes
OnFailure=` + killer + `
StartLimitIntervalSec=0

[Service]
Type=exec
NotifyAccess=all
ExecCondition=/bin/sh %s
ExecStart=/bin/sh %s
WatchdogSec=%d
WatchdogSignal=KILL
TimeoutStopSec=1
OOMScoreAdjust=-1000
CPUWeight=1000
`

const killerUnit = head + `[Unit]
Description=Kill what is left of units that may start elsewhere
StartLimitIntervalSec=0

[Service]
Type=oneshot
ExecStart=/bin/sh %s
OOMScoreAdjust=-1000
CPUWeight=1000
`

// heldScript sets left to the hundredths of a second that fenced units may go on for,
// and fails when there are none.
const heldScript = head + `left=0
read -r until lease <%s || exit 1
read -r now idle </proc/uptime || exit 1
left=$((until - ${now%%.*}${now#*.}))
[ "$left" -gt 0 ]
`

// watchScript looks again after a lease's time at the latest: the moment may have
// been moved back, when clusterd came back after it had been stopped. It also looks again
// long before the watchdog is due, since the cluster may be back by then; so it ends a little
// early. The end of the units is noted before the first one stops: clusterd may see one stop
// when the cluster is back already.
const watchScript = head + `while . %s && [ "$left" -gt 20 ]; do
	systemd-notify WATCHDOG=1 "WATCHDOG_USEC=${left}0000"
	left=$((left / 2))
	[ "$left" -lt %d ] || left=%[2]d
	sleep "$((left / 100)).$(printf %%02d $((left %% 100)))"
done
true >%[3]s
echo "<4>no word from the cluster: units with Fencing=lease end here, and may start elsewhere"
exit 1
`

// killScript waits for what is stopping. When the end comes late, as on a machine that was
// frozen, or when clusterd says so, it kills at once, with as few programs as it can. Later on
// it spares what has started again since, with a new lease.
const killScript = head + `cd %s || exit 1
read -r until lease <until || until=0
true >ended
read -r now idle </proc/uptime
left=$((until + %d - ${now%%.*}${now#*.}))
[ "$left" -lt %[2]d ] || left=%[2]d
if [ "$left" -le 0 ] || [ -e atonce ]; then
	set --
	for file in allowed/*; do [ -e "granted/${file#*/}" ] || set -- "$@" "${file#*/}"; done
	systemctl kill --signal=KILL -- "$@" 2>/dev/null
	rm -f atonce
	echo "<4>this machine stood still, and its units may be elsewhere: killed at once:" "$@"
else
	sleep "$((left / 100)).$(printf %%02d $((left %% 100)))"
fi
set -f
for try in 1 2 3 4 5 6 7 8 9 10; do
	states=active,activating,reloading,deactivating
	systemctl is-active --quiet %[3]s && states=deactivating
	all=$(systemctl show --property=BoundBy --value %[3]s)
	[ -n "$all" ] || exit 0
	rest=$(systemctl list-units --plain --no-legend --state=$states -- $all | cut -d' ' -f1)
	[ -n "$rest" ] || exit 0
	echo "<4>still there, and killed:" $rest
	systemctl kill --signal=KILL -- $rest
	sleep 0.2
done
`
