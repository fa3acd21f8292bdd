package replication

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/workloads"
)

// watchedStore is a store with all that its customers have seen.
type watchedStore struct {
	workloads.OrderStore
	value    string // of confirm=, or byDefault
	copies   int
	primary  string
	standbys []string
	crowds   map[string]*customers.Crowd // by the machine that they call
	recent   []customers.Order           // of this round
	kept     []customers.Order           // confirmed in earlier rounds, and found then

	eventCount, refusedCount int
	longestPause             time.Duration
}

// isStrict says that an order is confirmed only once it is on two machines.
func isStrict(value string) bool { return value == workloads.Always || value == byDefault }

// settle waits until the store has all its copies, and notes where they are.
func (s *watchedStore) settle() {
	s.primary, s.standbys = storage.AllInSync(s.OrderStore.Cluster, s.Volume(), s.copies)
}

func (s *watchedStore) moveTo(machine string) {
	if s.primary != machine {
		s.Ctl("volume", "move", s.Volume(), machine)
		s.settle()
	}
}

// confirmRound is one fault, while each store has customers at each machine's ingress. So a primary
// that is cut off still gets orders.
type confirmRound struct {
	*cluster.Cluster
	stores    []*watchedStore
	random    *rand.Rand
	fault     confirmFault
	endsEarly bool

	target     *watchedStore // for which the victim has the fault's role
	victim     string
	begun, hit time.Time // when the customers came, and the fault
	killed     []string
	reverted   string
	drained    string             // by the fault's operation
	restore    *customers.Restore // of the target, if that is the operation
	interrupts bool               // the operation was under way when the fault came
	lasted     string
	events     string // as JSON lines, once the round is over
}

// run logs one line, and returns how many confirmed orders were lost.
func (r *confirmRound) run(number int) (lost int) {
	started := time.Now()
	r.aim()
	outcomes := []string{"not judged"}
	defer func() {
		r.Logf("%d %s %v %s of %s%s, %.0f s: %s", number, r.hit.Format(time.TimeOnly), r.fault, r.victim,
			r.target.Name, r.lasted, time.Since(started).Seconds(), strings.Join(outcomes, "; "))
	}()
	if r.fault.prepare != nil {
		r.fault.prepare(r)
	}
	r.begin()
	cluster.Pause(r.Cluster, r.upTo(time.Second))
	finishOperation := func() {}
	if r.fault.during != nil {
		finishOperation = r.beginOperation(r.fault.during)
	}
	r.hit = time.Now()
	r.fault.make(r)
	r.awaitAllOrders()
	finishOperation()
	r.AwaitRejoined()
	for _, s := range r.stores { // a standby returns under load
		storage.AllInSync(r.Cluster, s.Volume(), s.copies)
	}
	r.awaitAllOrders()
	for _, s := range r.stores {
		for _, crowd := range s.crowds {
			s.recent = append(s.recent, crowd.Stop()...)
		}
	}
	outcomes = nil
	for _, s := range r.stores {
		outcome, lacks := r.judge(s)
		outcomes = append(outcomes, outcome)
		lost += lacks
	}
	if lost == 0 {
		workloads.DeleteKeptWrites(r.Cluster)
	}
	return lost
}

func (r *confirmRound) upTo(limit time.Duration) time.Duration {
	return time.Duration(r.random.Int64N(int64(limit)))
}

// aim chooses the victim by its role for one of the stores. Each machine is an ingress, so that
// role goes to one without a copy, if there is any.
func (r *confirmRound) aim() {
	s := r.stores[r.random.IntN(len(r.stores))]
	r.target = s
	r.victim = s.standbys[r.random.IntN(len(s.standbys))]
	switch r.fault.role {
	case "holder":
		r.victim = s.primary
	case "ingress":
		for _, m := range r.Running() {
			if m != s.primary && !slices.Contains(s.standbys, m) {
				r.victim = m
			}
		}
	case "leader":
		r.Eventually("a machine leads", cluster.RecoveryLimit, func() (string, bool) {
			r.victim = controlplane.EngineLeader(r.Cluster)
			return "none", r.victim != ""
		})
	}
}

func (r *confirmRound) begin() {
	for _, s := range r.stores {
		s.settle()
		s.crowds = map[string]*customers.Crowd{}
		s.recent = nil
	}
	r.begun = time.Now()
	for _, m := range r.Running() {
		r.admitAt(m)
	}
	r.awaitAllOrders()
}

// admitAt gives most orders to the target, since rounds without a pause take much CPU time.
func (r *confirmRound) admitAt(machine string) {
	for _, s := range r.stores {
		load := customers.Load{Customers: 1, Pause: time.Second, Retries: s.Name == "keys"}
		if s == r.target {
			load.Pause = 100*time.Millisecond + r.upTo(400*time.Millisecond)
		}
		s.crowds[machine] = s.Admit(machine, load)
	}
}

func crowdsOf(stores []*watchedStore, exceptAt string) (crowds []*customers.Crowd) {
	for _, s := range stores {
		for m, crowd := range s.crowds {
			if m != exceptAt {
				crowds = append(crowds, crowd)
			}
		}
	}
	return crowds
}

func (r *confirmRound) awaitAllOrders() {
	r.Helper()
	workloads.AwaitOrders(r.Cluster, 1, crowdsOf(r.stores, "")...)
}

// judge compares the orders of a round with the store's, and with the events. Its outcome begins like
// "files m1+m2>m2": the primary and the standbys before the fault, and the primary after it.
func (r *confirmRound) judge(s *watchedStore) (outcome string, lostCount int) {
	stored := s.Stored(r.victim, fmt.Sprint(r.begun.UnixMilli()))
	paused := customers.LongestPause(s.recent)
	s.longestPause = max(s.longestPause, paused)
	if r.restore != nil && s == r.target {
		remaining, err := r.restore.Remaining(s.recent, stored)
		if err != nil {
			r.Errorf("%s: %v", s.Name, err)
		}
		s.recent = remaining
	}
	lost := s.findLost(s.recent, stored)
	s.kept = append(s.kept, customers.Kept(s.recent, stored)...)
	if err := customers.CheckRefusals(s.recent, stored); err != nil && isStrict(s.value) {
		r.Errorf("%s: %v", s.Name, err)
	}
	failed := customers.Failed(s.recent)
	byStatus := map[int]int{} // 0: no answer
	for _, o := range failed {
		byStatus[o.Refusal().Status]++
	}
	s.refusedCount += byStatus[http.StatusServiceUnavailable]
	hit := slices.IndexFunc(failed, func(o customers.Order) bool { return o.Answered.After(r.hit) })
	if r.fault.kind == "drain" && hit >= 0 && !isPartingDrain(s) {
		r.Errorf("%s: the drain failed orders; one of them: %v", s.Name, failed[hit])
	}
	before := append([]string{s.primary}, s.standbys...)
	s.settle()
	r.judgeEvents(s, before[0], lost, stored)
	return fmt.Sprintf("%s %s>%s paused %.1f s, %d confirmed, failed %s, %d lost",
		s.Name, strings.Join(before, "+"), s.primary, paused.Seconds(),
		len(s.recent)-len(failed), strings.TrimPrefix(fmt.Sprint(byStatus), "map"), len(lost)), len(lost)
}

// isPartingDrain says that a drain can move the store's database from under its running web server.
func isPartingDrain(s *watchedStore) bool { return s.Name == "keys" && !isStrict(s.value) }

// findLost fails the test for a loss, unless the routes have confirm=no.
func (s *watchedStore) findLost(orders []customers.Order, stored []string) []customers.Order {
	lost := customers.Lost(orders, stored)
	if len(lost) > 0 && s.value != "no" {
		s.Errorf("%s lacks %d confirmed orders, from\n%v to\n%v", s.Name, len(lost), lost[0], lost[len(lost)-1])
	}
	return lost
}
