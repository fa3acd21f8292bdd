package fence

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// FreezeVerb is clusterd's hidden command that calls [RunFreezer], with its two arguments.
const FreezeVerb = "freeze"

// freezeMax is how late a freezer may be before systemd's watchdog has the units killed. The rest of
// the margin is for that.
const freezeMax = registry.FreezeMargin / 2

// volumesUnit refuses a restart for the same reason as switchUnit.
const volumesUnit = head + `[Unit]
Description=This machine may write to its replicated volumes
StopWhenUnneeded=yes
RefuseManualStop=yes
StartLimitIntervalSec=0
CollectMode=inactive-or-failed

[Service]
Type=notify
ExecStart=%s ` + FreezeVerb + ` %s %v
ExecStopPost=/bin/sh %s
KillSignal=USR2
WatchdogSec=10
WatchdogSignal=KILL
TimeoutStopSec=10
OOMScoreAdjust=-1000
CPUWeight=1000
`

// volumesEndScript kills all granted units if their freezer has failed, and leaves no cgroup frozen.
// It kills frozen processes itself, since systemd may hang until their cgroup is thawed.
const volumesEndScript = head + `cd %s || exit 1
note_end() { true >` + grantedEnded + `; true >ended; }
kill_below() {
	while read -r pid; do [ "$pid" = 0 ] || kill -KILL "$pid"; done <"$1/cgroup.procs"
	for child in "$1"/*/ "$1"/.[!.]*/; do [ ! -d "$child" ] || kill_below "$child"; done
}
[ "$SERVICE_RESULT" = success ] || note_end
for mark in ` + lapsedDir + `/*; do
	[ -e "$mark" ] && read -r cgroup <"$mark" && [ -d "$cgroup" ] || continue
	note_end
	kill_below "$cgroup" 2>/dev/null
	echo 0 >"$cgroup/cgroup.freeze"
done
if [ "$SERVICE_RESULT" != success ]; then
	cd ` + grantedDir + ` && set -- * && cd ..
	systemctl kill --signal=KILL -- "$@" 2>/dev/null
	echo "<4>the deadlines of units with replicated volumes were not watched; killed:" "$@"
fi
rm -f ` + lapsedDir + `/*
`

// ShieldProcess protects the freezer from signals that are meant for the daemon, which has the same
// program. The context that it returns ends only with the service's KillSignal=.
func ShieldProcess(ctx context.Context) (context.Context, context.CancelFunc) {
	_ = os.WriteFile("/proc/self/comm", []byte("cluster-freezer"), 0) // only killall and the like need it
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM)
	return signal.NotifyContext(context.WithoutCancel(ctx), syscall.SIGUSR2)
}

// RunFreezer is the process of [VolumesService], for the switch in dir whose machine has that lease.
func RunFreezer(ctx context.Context, dir string, lease time.Duration, log *slog.Logger) error {
	f := &Freezer{Leases: LeasesIn(dir), Processes: newCgroups(), Log: log}
	for fed := true; ; {
		again, deadline, err := f.Look(ctx)
		if err != nil {
			return fmt.Errorf("watch the deadlines of units with replicated volumes: %w", err)
		}
		now, _ := f.Clock() // Look has just read it
		state := fmt.Sprintf("READY=1\nWATCHDOG=1\nWATCHDOG_USEC=%d", WatchdogTime(now, deadline, lease).Microseconds())
		err = notifySystemd(state)
		if err != nil && fed {
			log.Warn("watchdog not fed", "error", err)
		}
		fed = err == nil
		if !backoff.Sleep(ctx, max(again, hundredth)) {
			return nil
		}
	}
}

// notifySystemd gives up on a full queue. A systemd that reads nothing has no working watchdog
// either, so only the freezer enforces the deadlines then.
func notifySystemd(state string) error {
	conn, err := net.Dial("unixgram", os.Getenv("NOTIFY_SOCKET"))
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetWriteDeadline(time.Now().Add(systemctlMax)); err != nil {
		return err
	}
	_, err = conn.Write([]byte(state))
	return err
}

// WatchdogTime is how long a freezer may be silent after a look. A deadline that is far away doesn't
// count, because it can be moved back, as when clusterd returns after a stop.
func WatchdogTime(now, deadline Moment, lease time.Duration) time.Duration {
	left := max(registry.PromiseLasts, lease+registry.GrantBeyondLease)
	if deadline != 0 {
		left = min(left, time.Duration(deadline-now))
	}
	return max(left+freezeMax, hundredth)
}
