package replication

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/apps"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// confirmFault is a kind of fault, and the role of the machine that it hits.
type confirmFault struct {
	kind, role  string
	weight      int                 // costly faults are rare
	prepare     func(*confirmRound) // runs before the customers come; it may be nil
	make        func(*confirmRound) // also ends the fault
	needsAlways bool                // confirm=replicated may lose writes in it, or need a person
	needsWorker bool                // a fourth machine, which is no member of etcd
	during      *confirmOperation   // nil: no operator's command is under way
}

func (f confirmFault) String() string {
	if f.during != nil {
		return f.kind + " of the " + f.role + " during " + f.during.name
	}
	return f.kind + " of the " + f.role
}

// roleWeights say how often a fault hits the primary, a standby, a mere ingress and the leader.
type roleWeights [4]int

func allConfirmFaults() (all []confirmFault) {
	type round = confirmRound
	add := func(kind string, weights roleWeights, f confirmFault) {
		f.kind = kind
		for i, role := range []string{"holder", "standby", "ingress", "leader"} {
			f.role = role
			f.weight = weights[i]
			if f.weight > 0 {
				all = append(all, f)
			}
		}
	}
	often := roleWeights{7, 3, 2, 2}
	cut := confirmFault{make: (*round).powerCut}
	partition := untilHealed(func(l *lab.Lab, m string) error { return l.Partition(m) })
	paused := untilHealed((*lab.Lab).Pause)
	add("power cut", often, cut)
	add("partition", often, partition)
	add("one-way partition", often, untilHealed(func(l *lab.Lab, m string) error { return l.PartitionOneWay(m) }))
	add("pause", often, paused)
	for _, o := range allConfirmOperations() {
		during := func(f confirmFault) confirmFault {
			f.during = o
			f.needsAlways = true
			return f
		}
		add("power cut", roleWeights{3, 2, 1, 1}, during(cut))
		add("partition", roleWeights{2, 1, 0, 1}, during(partition))
		add("pause", roleWeights{1, 1}, during(paused))
	}
	add("drain", often, confirmFault{make: (*round).drain})
	add("power cut on a slow link", roleWeights{2}, confirmFault{make: (*round).powerCutOnSlowLinks})
	for _, b := range workloads.Bursts {
		add("burst of "+b.Name, roleWeights{1}, confirmFault{make: func(r *confirmRound) { r.passBurst(b) }})
		add("power cut in a burst of "+b.Name, roleWeights{1},
			confirmFault{make: func(r *confirmRound) { r.interruptBurst(b) }, needsAlways: true})
	}
	add("hung pool", roleWeights{2, 2}, untilHealed((*lab.Lab).FreezePool))
	add("hung /var", roleWeights{2, 2}, untilHealed((*lab.Lab).FreezeVar))
	add("hung service", roleWeights{2, 2}, confirmFault{make: (*round).hangService})
	add("full disk", roleWeights{0, 2}, confirmFault{make: (*round).fill})
	add("revert", roleWeights{2, 2}, confirmFault{prepare: (*round).copyDisk, make: (*round).revert})
	add("dead holder and revert", roleWeights{0, 1},
		confirmFault{prepare: (*round).copyDisk, make: (*round).revertUnseen, needsAlways: true})
	add("two deaths", roleWeights{3},
		confirmFault{prepare: (*round).moveToWorker, make: (*round).killTwice, needsAlways: true, needsWorker: true})
	return all
}

func untilHealed(begin func(l *lab.Lab, machine string) error) confirmFault {
	return confirmFault{make: func(r *confirmRound) {
		r.Check(begin(r.Lab, r.victim))
		r.last(r.stores)
		r.Check(r.Lab.Heal())
	}}
}

// last keeps a fault until the stores confirm orders at the other machines, and for at least 5 s. If it
// ends early, then at a random moment: before a freeze, in it, or during an election.
func (r *confirmRound) last(stores []*watchedStore) {
	begun := time.Now()
	ending := "until orders were confirmed"
	if r.endsEarly {
		ending = "chosen at random"
		cluster.Pause(r.Cluster, r.upTo(10*time.Second))
	} else {
		workloads.AwaitOrders(r.Cluster, 1, crowdsOf(stores, r.victim)...)
		cluster.Pause(r.Cluster, 5*time.Second-time.Since(begun)) // a machine without copies holds up no order
	}
	r.lasted += fmt.Sprintf(" for %.1f s (%s)", time.Since(begun).Seconds(), ending)
}

func (r *confirmRound) turnOff(machine string) {
	r.CutPowerAfter(machine, r.random.IntN(2) == 0)
	r.killed = append(r.killed, machine)
	for _, s := range r.stores { // no answer can come, and TCP would take long to notice
		s.recent = append(s.recent, s.crowds[machine].Abort()...)
		delete(s.crowds, machine)
	}
}

func (r *confirmRound) turnOn(machine string) {
	r.PowerOn(machine)
	r.admitAt(machine)
}

func (r *confirmRound) powerCut() {
	r.turnOff(r.victim)
	r.last(r.stores)
	r.turnOn(r.victim)
}

func (r *confirmRound) powerCutOnSlowLinks() {
	for _, m := range r.Running() {
		r.Check(r.Lab.Throttle(m, 100))
	}
	r.awaitAllOrders()
	r.powerCut()
	r.Check(r.Lab.Heal())
}

func (r *confirmRound) drain() {
	r.Ctl("machine", "drain", r.victim)
	r.awaitAllOrders()
	r.Ctl("machine", "restore", r.victim)
}

// passBurst lets the burst reach the standbys. A primary that is only busy must stay.
func (r *confirmRound) passBurst(b workloads.Burst) {
	r.target.WriteBurst(r.victim, b)
	r.awaitAllOrders()
	r.Check(r.Lab.Heal())
	if primary, _ := storage.AllInSync(r.Cluster, r.target.Volume(), r.target.copies); primary != r.victim {
		r.Errorf("%s: a burst has moved it from %s to %s", r.target.Name, r.victim, primary)
	}
	r.target.WriteBurst(r.victim, workloads.Burst{})
}

// interruptBurst cuts the primary's power while the burst is written or sent.
func (r *confirmRound) interruptBurst(b workloads.Burst) {
	wait := time.Second + r.upTo(4*time.Second)
	if b.Megabits > 0 {
		wait += 12 * time.Second // long enough to take a standby for too slow
	}
	r.target.BeginBurst(r.victim, b)
	cluster.Pause(r.Cluster, wait)
	r.powerCut()
	r.awaitAllOrders()
	r.target.WriteBurst(r.victim, workloads.Burst{})
}

func (r *confirmRound) hangService() {
	r.Must(r.victim, "systemctl", "kill", "--signal=STOP", "clusterd-copies.service")
	r.last(r.stores)
	r.On(r.victim, "systemctl", "kill", "--signal=CONT", "clusterd-copies.service") // it may be restarting
}

// fill takes all room on the disk, and then in the pool. A full primary is not replaced, so stores
// that the victim holds may fail until the end.
func (r *confirmRound) fill() {
	const files = "/var/lib/nsrun/pool/.fill"
	r.Check(r.Lab.Fill(r.victim))
	r.Must(r.victim, "sh", "-c", `for size in 1G 64M 4M 256K; do
		for n in $(seq 20); do fallocate -l $size `+files+`-$size-$n || break; done
	done`)
	r.Check(r.Lab.Fill(r.victim)) // the pool may have given room back
	r.last(slices.DeleteFunc(slices.Clone(r.stores), func(s *watchedStore) bool { return s.primary == r.victim }))
	r.Check(r.Lab.Heal())
	r.Must(r.victim, "sh", "-c", "rm "+files+"-*")
}

// copyDisk pauses the victim. If that costs it its role, it gets the role back.
func (r *confirmRound) copyDisk() {
	s := r.target
	r.Check(r.Lab.Snapshot(r.victim))
	r.AwaitRejoined()
	s.Stored(r.victim, fmt.Sprint(time.Now().UnixMilli()))
	s.settle()
	if r.fault.role == "holder" {
		s.moveTo(r.victim)
	} else if !slices.Contains(s.standbys, r.victim) {
		s.moveTo(r.victim)
		s.moveTo(s.standbys[0]) // the two change places
	}
}

func (r *confirmRound) revert() {
	r.turnOff(r.victim)
	r.reverted = r.victim
	r.Check(r.Lab.Restore(r.Context(), r.victim))
	r.Check(r.Lab.DeleteSnapshot(r.victim))
	r.admitAt(r.victim)
}

// revertUnseen leaves the cluster time to promote the reverted standby, which it must not do.
func (r *confirmRound) revertUnseen() {
	r.turnOff(r.target.primary)
	r.revert()
	cluster.Pause(r.Cluster, 2*pastDeadlines)
	r.turnOn(r.target.primary)
	for _, s := range r.stores {
		if s.primary == r.victim && slices.Equal(s.standbys, []string{r.target.primary}) {
			r.promoteUnproven(s)
		}
	}
}

// promoteUnproven is the operator of a store that has the opposite roles: its primary was reverted, and its only
// standby has rebooted. No copy can show that the standby was not reverted too, so the cluster must ask.
func (r *confirmRound) promoteUnproven(s *watchedStore) {
	r.Eventually("status offers to promote "+s.Volume(), cluster.RecoveryLimit, func() (string, bool) {
		status, err := workloads.ReadStatus(r.Cluster)
		offers := func(p apps.Problem) bool { return strings.HasSuffix(p.Next, "volume promote "+s.Volume()) }
		return fmt.Sprint(status.Problems, err), slices.ContainsFunc(status.Problems, offers)
	})
	r.Ctl("volume", "promote", s.Volume(), "--yes")
	r.lasted += ", with a promotion of " + s.Name
}

// moveToWorker makes the first of two deaths one that etcd does not notice.
func (r *confirmRound) moveToWorker() {
	for _, m := range r.Machines() {
		if !m.Member {
			r.victim = m.Hostname
		}
	}
	r.target.moveTo(r.victim)
}

// killTwice kills the next primary as soon as it has confirmed orders. The first stays off meanwhile.
func (r *confirmRound) killTwice() {
	r.turnOff(r.victim)
	r.awaitAllOrders()
	var all []storage.ListedVolume
	r.Check(json.Unmarshal([]byte(r.Ctl("volume", "list", "-o", "json")), &all))
	next := all[slices.IndexFunc(all, func(v storage.ListedVolume) bool { return v.Name == r.target.Volume() })].Hostname
	r.lasted = " and " + next
	r.turnOff(next)
	r.last(r.stores)
	r.turnOn(r.victim)
	r.turnOn(next)
}
