package bench

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

// The ports of routedPostgresProject.
const (
	confirmedPort = 5432
	plainPort     = 5433
)

// routedPostgresProject has PostgreSQL behind two TCP routes, of which one waits for the standby.
const routedPostgresProject = `name: sql
services:
  db:
    image: databases
    restart: always
    command: sh -e /run.sh
    stop_signal: SIGINT
    environment: {PGHOST: /tmp, PGUSER: postgres}
    healthcheck: {test: pg_isready, interval: 5s, start_period: 2m}
    volumes: ["data:/data", "./run.sh:/run.sh:ro"]
    x-cluster:
      Route:
        - tcp://:5432 confirm=always
        - tcp://:5433 port=5432 confirm=no
volumes:
  data:
    x-cluster: {Copies: 2}
`

const routedPostgresScript = `as="setpriv --reuid postgres --regid postgres --clear-groups"
busybox chown postgres: /data
if [ ! -s /data/db/PG_VERSION ]; then
	$as initdb -D /data/db --data-checksums --auth=trust --no-sync
	echo 'host all all all trust' >>/data/db/pg_hba.conf
fi
exec $as postgres -D /data/db -h '*' -k /tmp -c jit=off
`

// sqlLoad is a script of pgbench, with its clients. Transactions begin at random times.
type sqlLoad struct {
	name, script       string
	clients, perSecond int
}

const insertOrder = "INSERT INTO orders DEFAULT VALUES;"

// routedPostgres is routedPostgresProject in a lab. Its clients run on the machine without a copy,
// and call that machine's ingress.
type routedPostgres struct {
	workloads.OrderStore
	primary, standby string
}

func openRoutedPostgres(b *testing.B) routedPostgres {
	c := cluster.Boot(b, cluster.Servers(lab.Options{Name: "sqlbench"}))
	testimages.Push(c, testimages.DatabasesImage)
	c.Ctl("ingress", "enable")
	c.Allow(fmt.Sprintf("%d,%d/tcp", confirmedPort, plainPort))
	files := map[string]string{"compose.yaml": routedPostgresProject, "run.sh": routedPostgresScript}
	c.Ctl("apply", "--yes", c.DirWith(files))
	c.Ctl("exec", "sql-db", "psql", "-c", "CREATE TABLE orders (n serial PRIMARY KEY)", "-c", "CHECKPOINT")
	p := routedPostgres{OrderStore: workloads.OrderStore{Cluster: c, Name: "sql"}}
	p.primary, p.standby = storage.InSync(c, p.Volume())
	return p
}

// startPgbench runs a load for one sample. Its result waits for the end, and returns the time of each
// transaction. None may fail.
func (p routedPostgres) startPgbench(load sqlLoad, port int) (times func() []time.Duration) {
	machine := cluster.ThirdMachine(p.primary, p.standby)
	script := fmt.Sprintf(`cd /tmp; echo "%s" >script
pgbench -h %s -p %d -U postgres -n -f script -c %d -R %d -T %.0f -l postgres >said 2>&1 || { busybox cat said; exit 1; }
busybox cat pgbench_log.*`, load.script, cluster.PublicAddress(machine), port, load.clients, load.perSecond, confirmSample.Seconds())
	argv := []string{"nsrun", "run", "-q", "--rm", "--network", "host", "databases", "sh", "-ec", script}
	var log strings.Builder
	ended := make(chan error, 1)
	go func() {
		code, err := p.Lab.Shell(p.Context(), machine, argv, nil, &log, &log)
		if err != nil || code != 0 {
			ended <- fmt.Errorf("pgbench: exit code %d, %v: %s", code, err, &log)
		}
		close(ended)
	}()
	return func() []time.Duration {
		p.Check(<-ended)
		return p.transactionTimes(log.String())
	}
}

// transactionTimes reads pgbench's log. It leaves out the time by which a transaction began late.
func (p routedPostgres) transactionTimes(log string) (times []time.Duration) {
	for line := range strings.Lines(log) {
		var other, micros, lateMicros int64
		if _, err := fmt.Sscan(line, &other, &other, &micros, &other, &other, &other, &lateMicros); err != nil {
			p.Fatalf("pgbench has logged %q: %v", line, err)
		}
		times = append(times, time.Duration(micros-lateMicros)*time.Microsecond)
	}
	if len(times) == 0 {
		p.Fatal("pgbench has made no transaction")
	}
	return times
}

// snapshotsDuring counts the snapshots that the primary takes, also those that it deletes again.
// btrfs numbers them in a row, so this compares the numbers of two new subvolumes.
func (p routedPostgres) snapshotsDuring(work func()) int {
	nextID := func() int {
		id, err := strconv.Atoi(p.Script(p.primary, `cd /var/lib/nsrun/pool; btrfs -q subvolume create .probe
btrfs inspect-internal rootid .probe; btrfs -q subvolume delete .probe`))
		p.Check(err)
		return id
	}
	first := nextID()
	work()
	return nextID() - first - 1
}

// BenchmarkConfirmedSQL has pgbench call PostgreSQL through TCP routes. A wait is the time of a
// transaction beyond that on a route without the option. Each figure is the median of the samples.
func BenchmarkConfirmedSQL(b *testing.B) {
	p := openRoutedPostgres(b)
	figures := map[string]float64{}
	p.measureReads(figures) // first, while PostgreSQL has nothing left to write
	bare := bareRoundsOf(p.OrderStore.Cluster, p.Volume(), p.primary, p.standby)
	for _, load := range []sqlLoad{
		{"lone-commit", insertOrder, 1, 3},
		{"commit-of-8", insertOrder, 8, 16},
	} {
		goal.AtMost(b, "the median wait of a "+load.name+", in bare rounds", p.measureWrites(figures, load, bare), 1.5)
	}
	p.measureWrites(figures, sqlLoad{"begin-insert-commit", "BEGIN;\n" + insertOrder + "\nCOMMIT;", 1, 3}, bare)
	reportFigures(b, figures)
	goal.AtMost(b, "snapshots in a sample of SELECT 1, beyond those without the option",
		figures["select/snapshots"]-figures["select/plain-snapshots"], 0)
}

func (p routedPostgres) measureReads(figures map[string]float64) {
	load := sqlLoad{"select", "SELECT 1;", 1, 100}
	samples := map[string][]float64{}
	for range confirmSamples {
		for _, route := range []struct {
			label string
			port  int
		}{{"plain-", plainPort}, {"", confirmedPort}} {
			var times []time.Duration
			snapshots := p.snapshotsDuring(func() { times = p.startPgbench(load, route.port)() })
			addSample(samples, route.label+"snapshots", float64(snapshots))
			addSample(samples, route.label+"trips", float64(len(times)))
			addSample(samples, route.label+"ms", inMilliseconds(middle(times)))
		}
	}
	p.addMedians(figures, load, samples)
}

// measureWrites returns the wait in bare rounds. Those run under the same load, without the option.
func (p routedPostgres) measureWrites(figures map[string]float64, load sqlLoad, bare *bareRounds) float64 {
	samples := map[string][]float64{}
	for range confirmSamples {
		plain := middle(p.startPgbench(load, plainPort)())
		awaitLoad := p.startPgbench(load, plainPort)
		round := middle(bare.during(*confirmSample, func() {}))
		awaitLoad()
		var held []time.Duration
		snapshots := p.snapshotsDuring(func() { held = p.startPgbench(load, confirmedPort)() })
		if snapshots*load.clients < len(held) {
			p.Fatalf("%d clients saw %d commits with only %d snapshots", load.clients, len(held), snapshots)
		}
		wait := middle(held) - plain
		addSample(samples, "plain-ms", inMilliseconds(plain))
		addSample(samples, "bare-round-ms", inMilliseconds(round))
		addSample(samples, "wait-ms", inMilliseconds(wait))
		addSample(samples, "rounds", wait.Seconds()/round.Seconds())
		addSample(samples, "snapshots-each", float64(snapshots)/float64(len(held)))
	}
	p.addMedians(figures, load, samples)
	return figures[load.name+"/rounds"]
}

func addSample(samples map[string][]float64, name string, value float64) {
	samples[name] = append(samples[name], value)
}

// addMedians also logs the samples, which show their spread.
func (p routedPostgres) addMedians(figures map[string]float64, load sqlLoad, samples map[string][]float64) {
	for _, name := range slices.Sorted(maps.Keys(samples)) {
		p.Logf("%s/%s: %.2f", load.name, name, samples[name])
		figures[load.name+"/"+name] = middle(samples[name])
	}
}
