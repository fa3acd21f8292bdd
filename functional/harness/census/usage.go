package census

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// Daemon is the main process of one of our services.
type Daemon struct {
	AnonymousKiB, Descriptors int
	CPU                       time.Duration // since its start, with the children that have ended
}

// Usage is the state of one machine.
type Usage struct {
	Daemons map[string]Daemon // by the service's name, without .service
	// These are clusterd's. HeapGoalBytes follows the live heap, without the garbage of the moment.
	Goroutines, HeapGoalBytes, EtcdKeys, EtcdBytes int
}

const daemonsScript = `for unit in $(systemctl list-units --plain --no-legend --state running \
	'clusterd*.service' 'nsrun*.service' cluster-lease-volumes.service | cut -d' ' -f1); do
	pid=$(systemctl show --value -p MainPID $unit)
	memory=$(awk '$1 == "RssAnon:" {print $2}' /proc/$pid/status) || continue # it has ended
	ticks=$(awk '{print $14 + $15 + $16 + $17}' /proc/$pid/stat) || continue
	echo ${unit%.service} $memory $(ls /proc/$pid/fd | wc -l) $ticks
done`

// Measure reads the usage of a machine whose clusterd runs.
func Measure(ctx context.Context, l *lab.Lab, machine string) (Usage, error) {
	const tick = 10 * time.Millisecond
	u := Usage{Daemons: map[string]Daemon{}}
	listed, err := run(ctx, l, machine, daemonsScript)
	if err != nil {
		return u, err
	}
	for line := range strings.Lines(listed) {
		var name string
		var d Daemon
		if _, err := fmt.Sscan(line, &name, &d.AnonymousKiB, &d.Descriptors, &d.CPU); err != nil {
			return u, fmt.Errorf("read %q of %s: %w", line, machine, err)
		}
		d.CPU *= tick
		u.Daemons[name] = d
	}
	metrics, err := run(ctx, l, machine, "curl -fsS --unix-socket /run/clusterd/clusterd.sock http://clusterd/metrics")
	if err != nil {
		return u, err
	}
	for name, into := range map[string]*int{
		"go_goroutines":                    &u.Goroutines,
		"go_memstats_next_gc_bytes":        &u.HeapGoalBytes,
		"etcd_debugging_mvcc_keys_total":   &u.EtcdKeys,
		"etcd_mvcc_db_total_size_in_bytes": &u.EtcdBytes,
	} {
		_, rest, _ := strings.Cut(metrics, "\n"+name+" ")
		var value float64
		if _, err := fmt.Sscan(rest, &value); err != nil {
			return u, fmt.Errorf("read the metric %s of %s: %w", name, machine, err)
		}
		*into = int(value)
	}
	return u, nil
}

// Pool is what a machine's pool has done since it was mounted.
type Pool struct {
	Snapshots int // that exist
	// LastID is that of the newest snapshot. On a standby, it rises by one with each round.
	LastID int
	// WrittenBytes and Flushes are counted at the pool's block device.
	WrittenBytes, Flushes int
}

const poolScript = `pool=/var/lib/nsrun/pool
btrfs subvolume list -r $pool | awk '$2 > last {last = $2} END {printf "%d %d ", NR, last}'
awk '{printf "%.0f %d", $7 * 512, $16}' /sys/block/$(basename $(findmnt -fno SOURCE $pool))/stat`

// MeasurePool reads the counters of a pool in a file.
func MeasurePool(ctx context.Context, l *lab.Lab, machine string) (p Pool, err error) {
	listed, err := run(ctx, l, machine, poolScript)
	if err == nil {
		_, err = fmt.Sscan(listed, &p.Snapshots, &p.LastID, &p.WrittenBytes, &p.Flushes)
	}
	return p, err
}
