package replication

import (
	"context"
	"flag"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/acks"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

var (
	dataFaults = flag.Int("data-faults", 4, "how many faults and operations TestDatabasesSurvive makes")
	dataKinds  = flag.String("data-kinds", "", "a regular expression for their names")
)

var trialMachines = []string{"m1", "m2", "m3"}

// blow is a kind of fault or operation. The two of a pair are of different classes, so that one
// whole copy is always left.
type blow struct {
	name  string
	class blowClass
	begin func(*trialRound)
}

type blowClass int

const ( // in the order in which a pair begins
	ofOperator blowClass = iota
	ofProcess
	ofMachine
)

const setBack = "disk set back"

var blows = []blow{
	{"move", ofOperator, (*trialRound).move},
	{"drain", ofOperator, (*trialRound).drain},
	{"restore", ofOperator, (*trialRound).restore},
	{"release", ofOperator, func(r *trialRound) { r.version++; r.command(r.applying(2)...) }},
	{"copies", ofOperator, func(r *trialRound) { r.command(r.applying(4 - len(r.standbys))...) }},
	{"rollback", ofOperator, (*trialRound).rollback},
	{"kill clusterd", ofProcess, func(r *trialRound) { r.kill("clusterd.service") }},
	{"kill clusterd-copies", ofProcess, func(r *trialRound) { r.kill("clusterd-copies.service") }},
	{"power cut", ofMachine, func(r *trialRound) { r.cut(r.victim); r.outlast() }},
	{"power cycle", ofMachine, func(r *trialRound) { r.cut(r.victim) }},
	{"blackout", ofMachine, func(r *trialRound) { r.cut(trialMachines...) }},
	{"partition", ofMachine, (*trialRound).partition},
	{"reboot", ofMachine, (*trialRound).reboot},
	{"broken pool", ofMachine, (*trialRound).breakPool},
	{setBack, ofMachine, (*trialRound).setBack},
}

// trialRound is one blow or a pair, aimed at one set. The other set often shares its machines.
type trialRound struct {
	*databaseSet
	all             []*databaseSet
	random          *rand.Rand
	alone           bool
	primary, victim string
	standbys        []string
	repairs         []func()  // in the order of the blows
	undoneSince     acks.Tick // by a restore; 0: there is none
	undoneRow       map[string]acks.Tick
	succeeded       bool // the operator's command
}

// TestDatabasesSurvive hits three databases with random faults and operations, on machines that
// lose cached writes. Afterwards each must take writes without help, pass its own check, and lack
// at most the seconds that events name.
//
// PostgreSQL has its WAL on a second volume, and MariaDB and SQLite share a pod, on three machines.
// The faults and operations are listed in blows, and mostly come in pairs. For a long run:
//
//	make soak TESTS=TestDatabasesSurvive
//
//test:campaign pairs of faults and operations
//test:data three databases
func TestDatabasesSurvive(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: cluster.CampaignLab("databases")}))
	testimages.Push(c, threeDatabases)
	c.Everywhere("mkdir", "-p", "/srv/acks")
	defer func() {
		if t.Failed() {
			t.Log(c.Try("status"), c.Try("list-units"))
		}
	}()
	sets := databaseSets(c)
	for _, s := range sets {
		c.Ctl(s.applying(2)...)
		s.awaitWrites()
	}
	for _, s := range sets { // so that no copy is from the middle of initdb
		_, standbys := s.awaitInSync()
		c.Ctl(slices.Concat([]string{"volume", "move"}, s.volumes, standbys)...)
		s.awaitWrites()
		s.verify()
	}
	chosen := regexp.MustCompile(*dataKinds)
	kinds := slices.DeleteFunc(slices.Clone(blows), func(b blow) bool { return !chosen.MatchString(b.name) })
	if len(kinds) == 0 {
		t.Fatalf("-data-kinds %s matches no fault", chosen)
	}
	random := rand.New(rand.NewPCG(*cluster.Seed, 0))
	goesOn := cluster.BeginCampaign(*dataFaults)
	for made := 0; goesOn(made); {
		pair := []blow{kinds[random.IntN(len(kinds))], kinds[random.IntN(len(kinds))]}
		slices.SortStableFunc(pair, func(a, b blow) int { return int(a.class - b.class) })
		pair = slices.CompactFunc(pair, func(a, b blow) bool { return a.class == b.class })
		r := &trialRound{databaseSet: sets[random.IntN(len(sets))], all: sets, random: random, alone: len(pair) == 1}
		r.run(pair)
		made += len(pair)
		t.Logf("%d made", made)
	}
}

func (r *trialRound) run(pair []blow) {
	r.primary, r.standbys = r.awaitInSync()
	r.victim = []string{r.primary, r.primary, r.standbys[0],
		controlplane.EngineLeader(r.databaseSet.Cluster)}[r.random.IntN(4)]
	if pair[len(pair)-1].name == setBack {
		r.cut(r.victim)
		r.Check(r.Lab.Snapshot(r.victim))
		r.settle()
		r.primary, r.standbys = r.awaitInSync()
	}
	r.At = trialMachines[(slices.Index(trialMachines, r.victim)+1)%len(trialMachines)]
	for _, b := range pair {
		cluster.Pause(r.Cluster, r.upTo(2*time.Second))
		r.Logf("%s %s: set %s on %s and %v, victim %s", time.Now().Format(time.TimeOnly), b.name, r.name, r.primary, r.standbys, r.victim)
		b.begin(r)
	}
	r.settle()
}

func (r *trialRound) upTo(limit time.Duration) time.Duration {
	return time.Duration(r.random.Int64N(int64(limit)))
}

func (r *trialRound) afterwards(repair func()) { r.repairs = append(r.repairs, repair) }

// settle ends the faults, and checks all databases.
func (r *trialRound) settle() {
	for _, repair := range slices.Backward(r.repairs) {
		repair()
	}
	r.repairs = nil
	r.AwaitRejoined()
	r.awaitControlRole()
	r.awaitCalm()
	for _, s := range r.all {
		s.awaitInSync()
		s.awaitWrites()
	}
	for name, row := range r.undoneRow {
		r.ledgers[name].Release(r.undoneSince)
		if r.succeeded && r.rows(name)[row] {
			r.Fatalf("%s still has row %d, which the restore has reported as undone", name, row)
		}
	}
	for _, s := range r.all {
		if lost, named := s.verify(); named > 0 {
			r.Logf("the set %s lost %.1f s, and events name %.0f s", s.name, lost.Seconds(), named.Seconds())
		}
	}
}

// awaitControlRole waits until all machines take commands. A machine whose disk was set back is an
// ordinary one, which only reads, until it has a new etcd member.
func (r *trialRound) awaitControlRole() {
	for _, m := range trialMachines {
		r.Eventually(m+" is a control machine", cluster.RecoveryLimit, func() (string, bool) {
			status := r.Show(m, "clusterd.service", "StatusText")["StatusText"]
			return status, strings.HasPrefix(status, "control machine of cluster")
		})
	}
}

// awaitCalm waits until no operation or release is under way.
func (r *trialRound) awaitCalm() {
	awaitOperations(r.databaseSet.Cluster)
	awaitReleaseOf(r.databaseSet.Cluster, r.name)
}

// command runs clusterctl beside the next blow. Without one it must succeed, unless it is killed.
func (r *trialRound) command(args ...string) {
	limit, killed := 2*cluster.RecoveryLimit, r.random.IntN(4) == 0
	if killed {
		limit = r.upTo(3 * time.Second)
	}
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	cmd := exec.CommandContext(ctx, filepath.Join(cluster.Bin, "clusterctl"), args...)
	var said strings.Builder
	cmd.Stdout, cmd.Stderr = &said, &said
	cmd.Env = append(os.Environ(), "CLUSTERCTL_ENDPOINT=unix://"+r.Lab.Socket(r.At))
	r.Check(cmd.Start())
	r.afterwards(func() {
		defer cancel()
		err := cmd.Wait()
		if r.succeeded = err == nil; r.succeeded {
			return
		}
		r.Logf("%v: %v: %s", args, err, &said)
		mustSucceed := !killed && (r.alone || ctx.Err() != nil)
		if badUsage := cmd.ProcessState.ExitCode() == 2; mustSucceed || badUsage {
			r.FailNow()
		}
	})
}

func (r *trialRound) move() {
	to := trialMachines[(slices.Index(trialMachines, r.primary)+1+r.random.IntN(2))%len(trialMachines)]
	r.command("volume", "move", r.volumes[r.random.IntN(len(r.volumes))], to)
}

func (r *trialRound) drain() {
	r.afterwards(func() {
		r.Eventually("the cluster has its quorum, and ends the drain", cluster.RecoveryLimit, func() (string, bool) {
			seen := r.Try("machine", "restore", r.primary)
			return seen.String(), seen.Code == 0
		})
	})
	r.command("machine", "drain", "--deadline=1m", r.primary)
}

// toUndo runs a command that takes a snapshot, and notes a later row of each database.
func (r *trialRound) toUndo(args ...string) (stdout string) {
	r.undoneSince, r.undoneRow = tick(r.databaseSet.Cluster), map[string]acks.Tick{}
	stdout = r.Ctl(args...)
	r.awaitWrites()
	for name, ledger := range r.ledgers {
		r.undoneRow[name] = ledger.Newest()
	}
	return stdout
}

func (r *trialRound) restore() {
	snapshot := strings.Fields(r.toUndo("volume", "snapshot", r.volumes[0]))[1]
	r.command(append([]string{"volume", "restore", "--stop", "--at", snapshot}, r.volumes...)...)
}

func (r *trialRound) rollback() {
	r.version++
	r.toUndo(r.applying(2)...)
	r.command("rollback", "--set", r.name, "--data", "--yes")
}

func (r *trialRound) kill(service string) {
	r.On(r.victim, "systemctl", "kill", "--signal=KILL", service) // a machine without copies runs no such service
}

func (r *trialRound) cut(machines ...string) {
	for _, m := range machines { // all at the same moment
		r.Check(r.Lab.Pause(m))
	}
	for _, m := range machines {
		r.CutPowerAfter(m, r.random.IntN(2) == 0)
		r.afterwards(func() { r.PowerOn(m) })
	}
}

// outlast keeps a fault until the databases do without the victim. After a pair, they may need it.
func (r *trialRound) outlast() {
	if !r.alone {
		cluster.Pause(r.Cluster, 10*time.Second+r.upTo(20*time.Second))
		return
	}
	for _, s := range r.all {
		r.Eventually(s.name+" does without "+r.victim, cluster.RecoveryLimit, func() (string, bool) {
			primary, _ := s.members()
			return primary, primary != "" && primary != r.victim
		})
		s.awaitWrites()
	}
}

func (r *trialRound) partition() {
	r.Check(r.Lab.Partition(r.victim))
	r.afterwards(func() { r.Check(r.Lab.Heal(r.victim)) })
	r.outlast()
}

// reboot is irreversible, as systemctl reboot is: otherwise the start of a unit would cancel it.
func (r *trialRound) reboot() {
	before := r.Boots()
	r.On(r.victim, "systemctl", "--no-block", "--job-mode=replace-irreversibly", "start", "reboot.target")
	r.Eventually(r.victim+" reboots", cluster.RecoveryLimit, func() (string, bool) { return before, r.Boots() != before })
}

// breakPool boots a machine with zeros for a pool. The repair is a new, empty one.
func (r *trialRound) breakPool() {
	r.CutPower(r.victim)
	file := filepath.Join(r.Lab.Dir(r.victim), "lib/nsrun/pool.img")
	r.Check(os.WriteFile(file, make([]byte, 1<<20), 0o600))
	r.PowerOn(r.victim)
	r.afterwards(func() { r.Check(os.Remove(file)) })
	r.outlast()
}

func (r *trialRound) setBack() {
	r.CutPower(r.victim)
	for _, s := range r.all {
		s.readAcks()
	}
	r.Check(r.Lab.Restore(r.Context(), r.victim))
}
