package bench

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/measurement"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

var dataRounds = flag.Int("data-rounds", 4, "how many faults BenchmarkReplicatedFaults makes")

// databasesScript runs PostgreSQL. With an argument, two clients also add numbered rows to it and
// to SQLite, and log each acknowledged one, with the time, in a directory of the machine.
const databasesScript = `export PGDATA=/pg/data PGHOST=/tmp PGUSER=postgres
as="setpriv --reuid postgres --regid postgres --clear-groups"
busybox chown postgres: /pg
[ -s $PGDATA/PG_VERSION ] || $as initdb --auth=trust
lite() { sqlite3 -cmd '.timeout 9000' /lite/db "$1"; }
write() {
	until pg_isready -q; do busybox sleep 0.1; done
	$2 'CREATE TABLE IF NOT EXISTS numbers (n int PRIMARY KEY)'
	while n=$($2 'INSERT INTO numbers SELECT coalesce(max(n), 0) + 1 FROM numbers RETURNING n'); do
		echo $n $(busybox cut -d' ' -f1 /proc/uptime) >>/acks/$1
		busybox sleep 0.05
	done
}
if [ -n "$1" ]; then
	busybox rm -f /acks/*
	write postgres 'psql -qAtc' &
	write sqlite lite &
fi
exec $as postgres -h '' -k /tmp -c jit=off
`

// startDatabases starts a unit with that script, and waits until PostgreSQL answers.
func startDatabases(c *cluster.Cluster, name, argument, keys string) {
	c.Helper()
	dir := c.DirWith(map[string]string{
		"run.sh": databasesScript,
		name + ".container": fmt.Sprintf(`[Container]
Image=databases
Volume=%[1]s-pg:/pg
Volume=%[1]s-lite:/lite
Volume=/var/lib/acks:/acks
Volume=./run.sh:/run.sh:ro
Environment=PGHOST=/tmp PGUSER=postgres
Exec=sh -e /run.sh %[2]s
StopSignal=SIGINT
[X-Cluster]
Data=fresh /var/lib/acks
%[3]s
`, name, argument, keys)})
	c.Everywhere("mkdir", "-p", "/var/lib/acks")
	c.In(dir, "start", name+".container")
	answers(c, name, "")
}

// answers waits until PostgreSQL answers on another machine than but, and returns that machine.
func answers(c *cluster.Cluster, name, but string) (machine string) {
	c.Helper()
	c.Eventually(name+" answers", cluster.CopyFailover, func() (string, bool) {
		seen := c.Try("list-units", "--no-legend", "--fields", "hostname,active", name).Stdout
		if strings.Contains(seen, "failed") && (but == "" || !strings.Contains(seen, but)) {
			c.Fatalf("%s has failed: %s\n%s", name, c.Try("journal", name), c.Try("events"))
		}
		machine, _, _ = strings.Cut(strings.Join(strings.Fields(seen), " "), " active")
		return seen, machine != but && strings.Contains(seen, "active") && c.Try("exec", "--machine", machine, name, "pg_isready").Code == 0
	})
	return machine
}

// BenchmarkReplicatedSpeed compares pgbench in a plain directory, in the pool, and with a standby.
func BenchmarkReplicatedSpeed(b *testing.B) {
	c := cluster.Boot(b, lab.Options{Name: "pgbench"})
	testimages.Push(c, testimages.DatabasesImage)
	kinds := map[string]string{"plain": "", "pooled": "Copies=1", "replicated": "Copies=2\nMaxLoss=1min"}
	rates := map[string][]float64{}
	for name, keys := range kinds {
		startDatabases(c, name, "", keys)
		c.Ctl("exec", name, "pgbench", "-iq", "-s", "10")
	}
	storage.InSync(c, "replicated-pg")
	for range 3 {
		for name := range kinds {
			said := c.Ctl("exec", name, "pgbench", "-c", "4", "-T", "8")
			rate, _ := strconv.ParseFloat(regexp.MustCompile(`tps = ([0-9.]+)`).FindStringSubmatch(said)[1], 64)
			rates[name] = append(rates[name], rate)
		}
	}
	b.Logf("transactions a second: %v", rates)
	b.ReportMetric(middle(rates["replicated"])/middle(rates["pooled"]), "standby/pool")
	b.ReportMetric(middle(rates["pooled"])/middle(rates["plain"]), "pool/plain")
	goal.AtLeast(b, "with a standby, ratio to the pool", middle(rates["replicated"])/middle(rates["pooled"]), 0.9)
	goal.AtLeast(b, "with a standby, ratio to a plain directory", middle(rates["replicated"])/middle(rates["plain"]), 0.7)
}

// BenchmarkReplicatedFaults cuts the primary's power or its network at random moments. After each
// fault both databases must pass their own checks, and lack only their last rows.
func BenchmarkReplicatedFaults(b *testing.B) {
	c := cluster.Boot(b, lab.Options{Name: "datafaults"})
	testimages.Push(c, testimages.DatabasesImage)
	startDatabases(c, "db", "write", "Copies=2\nMaxLoss=1min")
	_, standby := storage.InSync(c, "db-pg")
	c.Eventually("the copy is from after initdb, which survives no power cut", cluster.CopyFailover, func() (string, bool) {
		found, _ := c.On(standby, "sh", "-c", "ls /var/lib/nsrun/pool/*/snapshots/*/db-lite/db")
		return found, strings.Count(found, "/db-lite/db\n") > 1 // the newest may be incomplete
	})
	random := rand.New(rand.NewPCG(*cluster.Seed, 0))
	figures := map[string][]float64{}
	for round := range *dataRounds {
		primary, _ := storage.InSync(c, "db-pg")
		time.Sleep(2*time.Second + time.Duration(random.Int64N(int64(2*time.Second)))) // anywhere in a round of replication
		fault, undo, kind := c.Lab.Kill, func(m string) error { return c.Lab.Start(b.Context(), m) }, "power-cut"
		if random.IntN(2) == 0 {
			fault, undo, kind = func(m string) error { return c.Lab.Partition(m) }, func(m string) error { return c.Lab.Heal(m) }, "partition"
		}
		c.At = map[bool]string{true: "m2", false: "m1"}[primary == "m1"]
		began := time.Now()
		if err := fault(primary); err != nil {
			b.Fatal(err)
		}
		heir := answers(c, "db", primary)
		away := time.Since(began).Seconds()
		if err := undo(primary); err != nil {
			b.Fatal(err)
		}
		c.AwaitAlive()
		lost := max(lostSeconds(c, "postgres", primary, heir), lostSeconds(c, "sqlite", primary, heir))
		checkDatabases(c, heir)
		fmt.Printf("round %d: %s of %s: away for %.1f s, %.1f s of writes lost\n", round+1, kind, primary, away, lost)
		figures[kind+"-away-s"], figures[kind+"-lost-s"] = append(figures[kind+"-away-s"], away), append(figures[kind+"-lost-s"], lost)
		c.On(primary, "sh", "-c", "btrfs subvolume delete /var/lib/nsrun/pool/*/kept/*")
	}
	for name, values := range figures {
		b.ReportMetric(middle(values), name)
		b.ReportMetric(slices.Max(values), name+"-max")
	}
}

// lostSeconds is for how long the former primary acknowledged rows that its heir did not have.
func lostSeconds(c *cluster.Cluster, database, former, heir string) float64 {
	c.Helper()
	var resumed int
	c.Eventually(database+" is written again", cluster.Soon, func() (string, bool) {
		first, _ := c.On(heir, "head", "-n1", "/var/lib/acks/"+database)
		_, err := fmt.Sscan(first, &resumed)
		return first, err == nil
	})
	var kept, last float64
	for line := range strings.Lines(c.Must(former, "cat", "/var/lib/acks/"+database)) {
		var n int
		if _, err := fmt.Sscan(line, &n, &last); err == nil && (n < resumed || kept == 0) {
			kept = last
		}
	}
	if lost := last - kept; lost < 20 {
		return lost
	}
	c.Fatalf("%s went on with row %d, and has lost %.0f s", database, resumed, last-kept)
	return 0
}

func checkDatabases(c *cluster.Cluster, machine string) {
	c.Helper()
	const gapless = "SELECT count(*) - max(n) FROM numbers"
	if said := c.Ctl("exec", "--machine", machine, "db", "psql", "-qAt", "-c", "SET client_min_messages=error; CREATE EXTENSION IF NOT EXISTS amcheck", "-c", "SELECT count(*) FROM verify_heapam('numbers')",
		"-c", "SELECT bt_index_check('numbers_pkey', true)", "-c", gapless); said != "0\n\n0\n" {
		c.Fatalf("PostgreSQL's checks say %q", said)
	}
	if said := c.Ctl("exec", "--machine", machine, "db", "sqlite3", "-cmd", ".timeout 9000", "/lite/db", "PRAGMA integrity_check; "+gapless); said != "ok\n0\n" {
		c.Fatalf("SQLite's checks say %q", said)
	}
}

// BenchmarkReplicatedIdle measures what 100 volumes cost that nobody writes to.
func BenchmarkReplicatedIdle(b *testing.B) {
	const volumes, during = 100, 30 * time.Second
	c := cluster.Boot(b, lab.Options{Name: "idlevolumes", Machines: 2})
	c.Ctl("submit", c.File("idle@.container", "[Container]\nImage=busybox\nNetwork=none\n"+
		"Volume=idle-%i:/data\nExec=sleep infinity\n"+
		"[X-Cluster]\nCopies=2\nMaxLoss=1min\nPrefer=hostname=m1\n"))
	c.Agreeing("scale", "idle@", strconv.Itoa(volumes), "--timeout", "5m")
	c.Eventually("all standbys are in sync", 5*time.Minute, func() (string, bool) {
		said := c.Ctl("volume", "list", "-o", "json")
		return c.Try("volume", "problems").Stdout, strings.Count(said, `"inSync": true`) == volumes
	})
	cluster.Pause(c, 70*time.Second)        // a volume's size is reported a minute after its unit's start
	ticks := func(machine string) float64 { // with those of the service's children
		n, _ := strconv.ParseFloat(strings.TrimSpace(c.Must(machine, "sh", "-c",
			`set -- $(cat /proc/$(systemctl show --value -p MainPID clusterd-copies)/stat); echo $((${14} + ${15} + ${16} + ${17}))`)), 64)
		return n
	}
	primary, standby := ticks("m1"), ticks("m2")
	writes := measurement.Most(measurement.Idle(c, []string{"m1"}, during)).Writes
	b.ReportMetric((ticks("m1")-primary)/during.Seconds(), "holder-cpu-%")
	b.ReportMetric((ticks("m2")-standby)/during.Seconds(), "standby-cpu-%")
	b.ReportMetric(float64(writes), "etcd-writes")
	goal.AtMost(b, "writes to etcd", float64(writes), 0)
}

// BenchmarkReplicatedMove measures the pause of a unit whose 1 GiB moves while it writes. The floor
// is a restart on the same machine.
func BenchmarkReplicatedMove(b *testing.B) {
	c := cluster.Boot(b, lab.Options{Name: "movevolume", Machines: 2})
	c.Ctl("start", c.File("big.container", `[Container]
Image=busybox
Volume=big:/data
WorkingDir=/data
Exec=sh -c 'touch started; trap "touch stopped; exit" TERM; while :; do head -c 100000 /dev/urandom >>log; sleep 0.1 & wait; done'
[X-Cluster]
Copies=2
MaxLoss=1min
`))
	c.Ctl("exec", "big", "dd", "if=/dev/urandom", "of=/data/big", "bs=1M", "count=1024", "conv=fsync")
	paused := func(machine string) (seconds float64) {
		c.Eventually("it has started again", cluster.Soon, func() (string, bool) {
			var stopped, started float64
			said, _ := c.On(machine, "sh", "-c", "cd /var/lib/nsrun/volumes/big; stat -c %.3Y stopped started")
			_, err := fmt.Sscan(said, &stopped, &started)
			seconds = started - stopped
			return said, err == nil && seconds > 0
		})
		return seconds
	}
	var moves, restarts []float64
	for range 5 {
		_, standby := storage.InSync(c, "big")
		c.Ctl("volume", "move", "big", standby)
		moves = append(moves, paused(standby))
		c.Ctl("restart", "big")
		restarts = append(restarts, paused(standby))
	}
	b.Logf("moves: %.2f; restarts: %.2f", moves, restarts)
	b.ReportMetric(middle(moves), "move-s")
	b.ReportMetric(middle(restarts), "restart-s")
}
