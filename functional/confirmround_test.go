package functional

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/customers"
)

// watchedStore is a store with all that its customers have seen.
type watchedStore struct {
	orderStore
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
func isStrict(value string) bool { return value == always || value == byDefault }

// settle waits until the store has all its copies, and notes where they are.
func (s *watchedStore) settle() { s.primary, s.standbys = s.allInSync(s.volume(), s.copies) }

func (s *watchedStore) moveTo(machine string) {
	if s.primary != machine {
		s.ctl("volume", "move", s.volume(), machine)
		s.settle()
	}
}

// confirmRound is one fault, while each store has customers at each machine's ingress. So a primary
// that is cut off still gets orders.
type confirmRound struct {
	*cluster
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
			r.target.name, r.lasted, time.Since(started).Seconds(), strings.Join(outcomes, "; "))
	}()
	if r.fault.prepare != nil {
		r.fault.prepare(r)
	}
	r.begin()
	pause(r.cluster, r.upTo(time.Second))
	finishOperation := func() {}
	if r.fault.during != nil {
		finishOperation = r.beginOperation(r.fault.during)
	}
	r.hit = time.Now()
	r.fault.make(r)
	r.awaitAllOrders()
	finishOperation()
	r.awaitRejoined()
	for _, s := range r.stores { // a standby returns under load
		r.allInSync(s.volume(), s.copies)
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
		r.deleteKeptWrites()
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
		for _, m := range r.running() {
			if m != s.primary && !slices.Contains(s.standbys, m) {
				r.victim = m
			}
		}
	case "leader":
		r.eventually("a machine leads", recoveryLimit, func() (string, bool) {
			r.victim = r.engineLeader()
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
	for _, m := range r.running() {
		r.admitAt(m)
	}
	r.awaitAllOrders()
}

// admitAt gives most orders to the target, since rounds without a pause take much CPU time.
func (r *confirmRound) admitAt(machine string) {
	for _, s := range r.stores {
		load := customers.Load{Customers: 1, Pause: time.Second, Retries: s.name == "keys"}
		if s == r.target {
			load.Pause = 100*time.Millisecond + r.upTo(400*time.Millisecond)
		}
		s.crowds[machine] = s.admit(machine, load)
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
	r.awaitOrders(1, crowdsOf(r.stores, "")...)
}

// deleteKeptWrites frees the room of unconfirmed writes, which can be a whole burst. No store waits for that.
func (c *cluster) deleteKeptWrites() {
	status, _ := c.listedStatus() // the next round deletes what this one leaves
	for _, p := range status.Problems {
		if command := deleteKept.FindString(p.Next); command != "" {
			c.try(strings.Fields(command)...)
		}
	}
}

// judge compares the orders of a round with the store's, and with the events. Its outcome begins like
// "files m1+m2>m2": the primary and the standbys before the fault, and the primary after it.
func (r *confirmRound) judge(s *watchedStore) (outcome string, lostCount int) {
	stored := s.stored(r.victim, fmt.Sprint(r.begun.UnixMilli()))
	paused := customers.LongestPause(s.recent)
	s.longestPause = max(s.longestPause, paused)
	if r.restore != nil && s == r.target {
		remaining, err := r.restore.Remaining(s.recent, stored)
		if err != nil {
			r.Errorf("%s: %v", s.name, err)
		}
		s.recent = remaining
	}
	lost := s.findLost(s.recent, stored)
	s.kept = append(s.kept, customers.Kept(s.recent, stored)...)
	if err := customers.CheckRefusals(s.recent, stored); err != nil && isStrict(s.value) {
		r.Errorf("%s: %v", s.name, err)
	}
	failed := customers.Failed(s.recent)
	byStatus := map[int]int{} // 0: no answer
	for _, o := range failed {
		byStatus[o.Refusal().Status]++
	}
	s.refusedCount += byStatus[http.StatusServiceUnavailable]
	hit := slices.IndexFunc(failed, func(o customers.Order) bool { return o.Answered.After(r.hit) })
	if r.fault.kind == "drain" && hit >= 0 && !isPartingDrain(s) {
		r.Errorf("%s: the drain failed orders; one of them: %v", s.name, failed[hit])
	}
	before := append([]string{s.primary}, s.standbys...)
	s.settle()
	r.judgeEvents(s, before[0], lost, stored)
	return fmt.Sprintf("%s %s>%s paused %.1f s, %d confirmed, failed %s, %d lost",
		s.name, strings.Join(before, "+"), s.primary, paused.Seconds(),
		len(s.recent)-len(failed), strings.TrimPrefix(fmt.Sprint(byStatus), "map"), len(lost)), len(lost)
}

// isPartingDrain says that a drain can move the store's database from under its running web server.
func isPartingDrain(s *watchedStore) bool { return s.name == "keys" && !isStrict(s.value) }

// findLost fails the test for a loss, unless the routes have confirm=no.
func (s *watchedStore) findLost(orders []customers.Order, stored []string) []customers.Order {
	lost := customers.Lost(orders, stored)
	if len(lost) > 0 && s.value != "no" {
		s.Errorf("%s lacks %d confirmed orders, from\n%v to\n%v", s.name, len(lost), lost[0], lost[len(lost)-1])
	}
	return lost
}
