package bench

import (
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/demoshop"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

var (
	confirmSample = flag.Duration("confirm-sample", 8*time.Second, "the length of each sample of waits, rates and pgbench in BenchmarkConfirmed*")
	noQuorumFor   = flag.Duration("no-quorum-for", 10*time.Minute, "how long BenchmarkConfirmedWithoutQuorum has none")
)

// confirmSamples are taken of each thing that is compared, in turns.
const confirmSamples = 3

// BenchmarkConfirmedFailover takes the database's machine from the demo's shop. In a power cut,
// the floating address goes with it. In a partition that address is elsewhere: a machine that is cut
// off would keep it, and its customers. TestNoConfirmedWriteIsLost has such customers.
func BenchmarkConfirmedFailover(b *testing.B) {
	for _, row := range []struct {
		name             string
		partition, leads bool
		copies           int
		outageMax        float64
	}{
		{"power-cut-follower", false, false, 2, 15},
		{"power-cut-leader", false, true, 2, 18},
		{"power-cut-follower-3-copies", false, false, 3, 10},
		{"power-cut-leader-3-copies", false, true, 3, 13},
		{"partition-follower", true, false, 2, 12},
		{"partition-leader", true, true, 2, 15},
	} {
		b.Run(row.name, func(b *testing.B) {
			c := cluster.Boot(b, cluster.Servers(lab.Options{Name: "confirmcut"}))
			cut := shopFailsOver(c, row.copies, row.partition, row.leads)
			b.ReportMetric(cut.Outage.Seconds(), "away-s")
			b.ReportMetric(float64(cut.Lost), "lost")
			if cut.Lost > 0 {
				b.Errorf("%d confirmed orders were lost", cut.Lost)
			}
			goal.AtMost(b, "seconds until orders are taken again", cut.Outage.Seconds(), row.outageMax)
		})
	}
}

// shopFailsOver hits the engine's leader, or a machine that leads neither the engine nor etcd.
func shopFailsOver(c *cluster.Cluster, copies int, partition, leads bool) demoshop.PowerCut {
	c.Setenv("SHOP_COPIES", strconv.Itoa(copies))
	shop := workloads.OpenShop(c, 1)
	victim := controlplane.EngineLeader(c)
	etcdLeader := controlplane.EtcdLeader(c, c.Running()...)
	if leaders := []string{victim, etcdLeader}; !leads {
		victim = slices.DeleteFunc(c.Running(), func(m string) bool { return slices.Contains(leaders, m) })[0]
	}
	if primary, _ := storage.AllInSync(c, demoshop.Volume, copies); primary != victim {
		c.Ctl("volume", "move", demoshop.Volume, victim)
	}
	_, standbys := storage.AllInSync(c, demoshop.Volume, copies)
	standby := standbys[0]
	fault, ingress := shop.CutPower, victim
	if partition {
		fault, ingress = shop.Partition, cluster.ThirdMachine(victim, standby)
	}
	if c.BecomeActive("ingress-address")["ingress-address.service"].Hostname != ingress {
		c.Ctl("move", "ingress-address", ingress)
	}
	c.BecomeActive("shop-db", "shop-web@*", "ingress-address")
	begun := time.Now()
	cut, err := fault(c.Context(), victim)
	c.Check(err)
	c.At = standby
	fmt.Printf("%s is lost, %s is its standby, %s led etcd. %v\n%s", victim, standby, etcdLeader, cut,
		c.Try("events", "--since=-"+time.Since(begun).Round(time.Second).String()).Stdout)
	return cut
}

// confirmedPostgres boots a cluster with PostgreSQL behind a route that confirms.
func confirmedPostgres(b *testing.B, value string) (s workloads.OrderStore, primary, standby string) {
	c := cluster.Boot(b, cluster.Servers(lab.Options{Name: "confirmbench"}))
	workloads.PushStore(c, testimages.ImageOf(c, testimages.DatabasesImage))
	c.Ctl("ingress", "enable")
	s = workloads.OpenStore(c, "postgres", "confirm="+value+", postgres.example.test/unconfirmed confirm=no", 2)
	primary, standby = storage.InSync(c, s.Volume())
	for _, m := range c.Running() {
		s.Stored(m, "")
	}
	return s, primary, standby
}

// BenchmarkConfirmedBurst measures for how long a burst of writes into the volume pauses the orders.
func BenchmarkConfirmedBurst(b *testing.B) {
	for _, written := range workloads.Bursts {
		b.Run(strings.ReplaceAll(written.Name, " ", "-"), func(b *testing.B) {
			s, primary, standby := confirmedPostgres(b, workloads.Always)
			crowd := s.Admit(cluster.ThirdMachine(primary, standby), demoshop.Load())
			workloads.AwaitOrders(s.Cluster, 8, crowd)
			begun := time.Now()
			s.WriteBurst(primary, written)
			workloads.AwaitOrders(s.Cluster, 1, crowd)
			took := time.Since(begun)
			orders := crowd.Stop()
			reportFigures(b, map[string]float64{
				"pause-s":      customers.LongestPause(orders).Seconds(),
				"replicated-s": took.Seconds(),
				"failed":       float64(len(customers.Failed(orders))),
			})
		})
	}
}

// under returns the orders that customers were answered while work ran. None may fail.
func under(s workloads.OrderStore, machine string, load customers.Load, work func()) []customers.Order {
	crowd := s.Admit(machine, load)
	workloads.AwaitOrders(s.Cluster, load.Customers, crowd)
	begun := time.Now()
	work()
	ended := time.Now()
	return slices.DeleteFunc(workloads.AllConfirmed(s.Cluster, "at "+s.URL, crowd), func(o customers.Order) bool {
		return o.Answered.Before(begun) || o.Answered.After(ended)
	})
}

// bareRoundsOf replicates a volume between its own pools, beside the cluster's rounds.
func bareRoundsOf(c *cluster.Cluster, volume, primary, standby string) *bareRounds {
	machines, err := c.Lab.Status()
	c.Check(err)
	dir := func(name string) btrfsDir {
		const path = "/var/lib/nsrun/pool/.bare"
		c.Must(name, "mkdir", path)
		return btrfsDir{machines[slices.IndexFunc(machines, func(m lab.Machine) bool { return m.Name == name })].PID, path}
	}
	live := filepath.Dir(c.Must(primary, "sh", "-c", "ls -d /var/lib/nsrun/pool/*/live/"+volume))
	r := &bareRounds{TB: c.TB, live: live, from: dir(primary), to: dir(standby)}
	r.round()
	return r
}

// cleanPools waits until btrfs has removed the deleted snapshots, which would burden the next sample.
func cleanPools(c *cluster.Cluster, machines ...string) {
	for _, machine := range machines {
		c.Script(machine, "cd /var/lib/nsrun/pool; btrfs filesystem sync .; btrfs subvolume sync .; sync -f .")
	}
}

// BenchmarkConfirmedAnswers compares answers with bare rounds. Those run at the shop's load, on a
// route that doesn't wait. An answer's wait is its time beyond that of such a route.
func BenchmarkConfirmedAnswers(b *testing.B) {
	s, primary, standby := confirmedPostgres(b, workloads.Always)
	ingress, plain := cluster.ThirdMachine(primary, standby), s
	plain.URL += "unconfirmed"
	bare := bareRoundsOf(s.Cluster, s.Volume(), primary, standby)
	sample := func() { cluster.Pause(s.Cluster, *confirmSample) }
	var rounds []time.Duration
	var direct, held, crowded []customers.Order
	for range confirmSamples {
		direct = append(direct, under(plain, ingress, demoshop.Load(), sample)...)
		cleanPools(s.Cluster, primary, standby)
		under(plain, ingress, demoshop.Load(), func() { rounds = append(rounds, bare.during(*confirmSample, func() {})...) })
		cleanPools(s.Cluster, primary, standby)
		held = append(held, under(s, ingress, demoshop.Load(), sample)...)
		crowded = append(crowded, under(s, ingress, customers.Load{Customers: 32}, sample)...)
	}
	storage.InSync(s.Cluster, s.Volume())
	if said := s.Ctl("volume", "problems"); strings.Contains(said, s.Volume()) {
		b.Fatalf("answers may not have waited: %s", said)
	}
	waits, unheld := customers.Waits(held), middle(customers.Waits(direct))
	round, wait := middle(rounds), middle(waits)-unheld
	rate := float64(len(crowded)) / (confirmSamples * confirmSample.Seconds())
	reportFigures(b, map[string]float64{
		"bare-round-ms": inMilliseconds(round), "unconfirmed-ms": inMilliseconds(unheld),
		"wait-ms": inMilliseconds(wait), "wait-p99-ms": inMilliseconds(waits[len(waits)*99/100] - unheld), "wait/round": wait.Seconds() / round.Seconds(),
		"answers/s": rate, "answers/round": rate * round.Seconds(), "crowded-ms": inMilliseconds(middle(customers.Waits(crowded))),
	})
	goal.AtMost(b, "the median wait, in bare rounds", wait.Seconds()/round.Seconds(), 1)
	goal.AtLeast(b, "answers a second with 32 clients, ratio to bare rounds a second", rate*round.Seconds(), 10)
}

// reportFigures also logs them, since a benchmark that misses a goal prints no metrics.
func reportFigures(b *testing.B, figures map[string]float64) {
	b.Helper()
	var line strings.Builder
	for _, name := range slices.Sorted(maps.Keys(figures)) {
		b.ReportMetric(figures[name], name)
		fmt.Fprintf(&line, " %.2f %s", figures[name], name)
	}
	b.Log(&line)
}

// BenchmarkConfirmedStandbyDeath cuts the power of a standby that leads etcd, and of one that doesn't.
func BenchmarkConfirmedStandbyDeath(b *testing.B) {
	for _, role := range []string{"follower", "leader"} {
		b.Run(role, func(b *testing.B) {
			s, primary, standby := confirmedPostgres(b, "replicated")
			hasRole := func() bool {
				return (controlplane.EtcdLeader(s.Cluster, s.Running()...) == standby) == (role == "leader")
			}
			moveTo := func(next string) {
				s.Ctl("volume", "move", s.Volume(), next)
				primary, standby = storage.InSync(s.Cluster, s.Volume())
			}
			if third := cluster.ThirdMachine(primary, standby); role == "leader" &&
				controlplane.EtcdLeader(s.Cluster, s.Running()...) == third {
				moveTo(third)
			}
			if !hasRole() {
				moveTo(standby) // the two change places
			}
			if !hasRole() {
				b.Fatalf("the standby %s is no %s", standby, role)
			}
			s.Stored(primary, "")
			crowd := s.Admit(primary, demoshop.Load())
			workloads.AwaitOrders(s.Cluster, 8, crowd)
			s.CutPower(standby)
			workloads.AwaitOrders(s.Cluster, 8, crowd)
			s.At = primary
			s.PowerOn(standby) // answers also wait when it returns
			s.AwaitRejoined()
			storage.InSync(s.Cluster, s.Volume())
			workloads.AwaitOrders(s.Cluster, 8, crowd)
			longest := slices.Max(customers.Waits(workloads.AllConfirmed(s.Cluster, "when the standby died", crowd))).Seconds()
			b.ReportMetric(longest, "longest-wait-s")
			goal.AtMost(b, "the longest wait in seconds", longest, 10)
		})
	}
}

// BenchmarkConfirmedWithoutQuorum hangs clusterd beside the primary of the demo's shop. Customers
// call a machine's own address, since a floating one needs the quorum.
func BenchmarkConfirmedWithoutQuorum(b *testing.B) {
	c := cluster.Boot(b, cluster.Servers(lab.Options{Name: "noquorum"}))
	shop := workloads.OpenShopAt(c, cluster.PublicAddress("m1"), 1)
	primary, standby := storage.InSync(c, demoshop.Volume)
	others := []string{standby, cluster.ThirdMachine(primary, standby)}
	process := c.Identity(primary, "shop-db.service")
	c.BecomeActive("shop-db", "shop-web@*")
	crowd := shop.Customers(b.Context())
	defer crowd.Abort()
	workloads.AwaitOrders(c, 8, crowd)
	c.SignalClusterd("STOP", others...)
	cluster.Pause(c, *noQuorumFor)
	c.SignalClusterd("CONT", others...)
	c.AwaitRejoined()
	storage.InSync(c, demoshop.Volume)
	workloads.AwaitOrders(c, 8, crowd)
	orders := workloads.AllConfirmed(c, "without a quorum or at its return", crowd)
	if now := c.Identity(primary, "shop-db.service"); now != process {
		b.Errorf("the database was process %s, and is now %s", process, now)
	}
	reportFigures(b, map[string]float64{
		"orders": float64(len(orders)), "failed": float64(len(customers.Failed(orders))), "longest-wait-s": slices.Max(customers.Waits(orders)).Seconds(),
	})
}

// pgbench runs it in a unit for one sample, and returns the figure that follows a label.
func pgbench(c *cluster.Cluster, name, label string, args ...string) float64 {
	c.Helper()
	seconds := strconv.Itoa(max(1, int(confirmSample.Seconds())))
	said := c.Ctl(append([]string{"exec", name, "pgbench", "-c", "4", "-T", seconds}, args...)...)
	found := regexp.MustCompile(label + ` = ([0-9.]+)`).FindStringSubmatch(said)
	if found == nil {
		c.Fatalf("pgbench gives no %s: %s", label, said)
	}
	figure, err := strconv.ParseFloat(found[1], 64)
	c.Check(err)
	return figure
}

// BenchmarkConfirmedPgbench compares pgbench beside ordinary rounds, and beside rounds without a
// pause. One customer always waits for the next round while another's is under way.
func BenchmarkConfirmedPgbench(b *testing.B) {
	const name = "postgres-store"
	s, primary, _ := confirmedPostgres(b, workloads.Always)
	s.Ctl("exec", name, "pgbench", "-iq", "-s", "10")
	var ordinary, busy []float64
	var orders []customers.Order
	for range confirmSamples {
		storage.InSync(s.Cluster, s.Volume())
		ordinary = append(ordinary, pgbench(s.Cluster, name, "tps"))
		orders = append(orders, under(s, primary, customers.Load{Customers: 2},
			func() { busy = append(busy, pgbench(s.Cluster, name, "tps")) })...)
	}
	reportFigures(b, map[string]float64{
		"ordinary-tps": middle(ordinary), "no-pause-tps": middle(busy), "no-pause/ordinary": middle(busy) / middle(ordinary),
		"answer-ms": inMilliseconds(middle(customers.Waits(orders))),
	})
}

// streamingScript runs PostgreSQL; with an address, as a standby of the one there.
const streamingScript = `as="setpriv --reuid postgres --regid postgres --clear-groups"
busybox chown postgres: /data
if [ -n "$1" ]; then
	$as pg_basebackup -D /data/db -h $1 -R -c fast
else
	$as initdb -D /data/db --data-checksums --auth=trust --no-sync
	echo 'host replication all samenet trust' >>/data/db/pg_hba.conf
fi
exec $as postgres -D /data/db -h '*' -k /tmp -c jit=off
`

// BenchmarkConfirmedByPostgres measures the alternative: PostgreSQL's own synchronous replication
// between two machines, on plain volumes. A commit's time is taken at the shop's rate.
func BenchmarkConfirmedByPostgres(b *testing.B) {
	c := cluster.Boot(b, cluster.Servers(lab.Options{Name: "streaming", Machines: 2}))
	testimages.Push(c, testimages.DatabasesImage)
	c.Allow("5432/tcp")
	start := func(name, machine, primary string) {
		c.In(c.DirWith(map[string]string{"run.sh": streamingScript, name + ".container": fmt.Sprintf(`[Container]
Image=databases
Network=host
Volume=%s:/data
Volume=./run.sh:/run.sh:ro
Environment=PGHOST=/tmp PGUSER=postgres
Exec=sh -e /run.sh %s
StopSignal=SIGINT
[X-Cluster]
MachineMetadata=hostname=%s
`, name, primary, machine)}), "start", name+".container")
		answers(c, name, "")
	}
	measure := func() (tps, commitMilliseconds float64) {
		var rates []float64
		for range confirmSamples {
			rates = append(rates, pgbench(c, "primary", "tps"))
		}
		return middle(rates), pgbench(c, "primary", "latency average", "-N", "-R", "16")
	}
	start("primary", "m1", "")
	c.Ctl("exec", "primary", "pgbench", "-iq", "-s", "10")
	aloneRate, aloneCommit := measure()
	start("standby", "m2", cluster.PublicAddress("m1"))
	c.Ctl("exec", "primary", "psql", "-c", "ALTER SYSTEM SET synchronous_standby_names = '*'", "-c", "SELECT pg_reload_conf()")
	c.Eventually("the standby is synchronous", cluster.Soon, func() (string, bool) {
		said := c.Ctl("exec", "primary", "psql", "-Atc", "SELECT sync_state FROM pg_stat_replication")
		return said, said == "sync\n"
	})
	rate, commit := measure()
	reportFigures(b, map[string]float64{
		"alone-tps": aloneRate, "synchronous-tps": rate, "synchronous/alone": rate / aloneRate, "alone-ms": aloneCommit, "synchronous-ms": commit,
	})
}
