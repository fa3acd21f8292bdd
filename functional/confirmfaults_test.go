package functional

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/customers"
	"github.com/clusterd/clusterd/functional/lab"
)

var (
	confirmFaults = flag.Int("confirm-faults", 0, "how many random faults TestNoConfirmedWriteIsLost makes; 0: each fault of the holder once")
	confirmKinds  = flag.String("confirm-kinds", "", "a regular expression for its faults, such as 'pause of the holder'")
)

// confirmFault is a kind of fault, and the role of the machine that it hits.
type confirmFault struct {
	kind, role string
	make       func(*confirmRound)
}

func (f confirmFault) String() string { return f.kind + " of the " + f.role }

// chosenConfirmFaults has each fault of the holder twice, since most can be lost there.
func chosenConfirmFaults(chosen *regexp.Regexp) (faults []confirmFault) {
	for _, f := range []confirmFault{
		{kind: "power cut", make: (*confirmRound).powerCut},
		{kind: "partition", make: func(r *confirmRound) { r.disturb(r.lab.Partition(r.victim)) }},
		{kind: "one-way partition", make: func(r *confirmRound) { r.disturb(r.lab.PartitionOneWay(r.victim)) }},
		{kind: "pause", make: func(r *confirmRound) { r.disturb(r.lab.Pause(r.victim)) }},
		{kind: "drain", make: (*confirmRound).drain},
	} {
		for _, f.role = range []string{"holder", "holder", "standby", "ingress", "leader"} {
			if chosen.MatchString(f.String()) {
				faults = append(faults, f)
			}
		}
	}
	return faults
}

// watchedStore is a store with all that its customers have seen.
type watchedStore struct {
	orderStore
	mayLose         bool // its route lacks the option
	holder, standby string
	crowds          map[string]*customers.Crowd // by the machine that they call
	recent          []customers.Order           // of this round
	kept            []customers.Order           // confirmed in earlier rounds, and found then
}

// confirmRound is one fault, while each store has customers at each machine's ingress. So a holder
// that is cut off still gets orders.
type confirmRound struct {
	*cluster
	stores []*watchedStore
	random *rand.Rand
	victim string
	lasted string
}

// TestNoConfirmedWriteIsLost hits PostgreSQL, SQLite and plain files with random faults, on machines
// that lose cached writes. Each must take orders again without an operator, and have all that it
// has confirmed. A drain must fail no order.
//
//test:promise confirmed writes
//test:campaign faults of each role
//test:data confirmed orders
func TestNoConfirmedWriteIsLost(t *testing.T) {
	faults := chosenConfirmFaults(regexp.MustCompile(*confirmKinds))
	if *confirmFaults == 0 && *campaignFor == 0 && *confirmKinds == "" {
		faults = faultsOfTheHolder()
	}
	if len(faults) == 0 {
		t.Fatalf("-confirm-kinds %s matches no fault", *confirmKinds)
	}
	ordersLost(t, "confirm", "confirm=replicated", faults, cmp.Or(*confirmFaults, len(faults)))
}

// TestWritesAreLostWithoutConfirmation is the control of TestNoConfirmedWriteIsLost.
func TestWritesAreLostWithoutConfirmation(t *testing.T) {
	if ordersLost(t, "control", "", faultsOfTheHolder(), 25) == 0 {
		t.Error("nothing was lost without the option, so these faults prove nothing")
	}
}

func faultsOfTheHolder() []confirmFault {
	twice := chosenConfirmFaults(regexp.MustCompile("holder$"))
	return slices.CompactFunc(twice, func(a, b confirmFault) bool { return a.kind == b.kind })
}

// ordersLost makes count faults under routes with the option. A loss ends it while its traces are fresh.
func ordersLost(t *testing.T, labName, option string, faults []confirmFault, count int) (lost int) {
	takeTurn(t)
	begun := time.Now()
	c := ownCluster(t, servers(lab.Options{Name: fmt.Sprint(labName, "-", *seed)}))
	defer func() {
		if t.Failed() {
			t.Log(c.try("status"), c.try("events"))
		}
	}()
	stores := c.openWatchedStores(option)
	defer c.sampleSideBySide(regularsOf(stores)...)()
	random := rand.New(rand.NewPCG(*seed, 0))
	var made, kept int
	for goesOn := beginCampaign(count); goesOn(made) && lost == 0; made++ {
		if made%len(faults) == 0 { // each comes once before any comes again
			random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
		}
		r := &confirmRound{cluster: c, stores: stores, random: random}
		lost += r.run(made+1, faults[made%len(faults)])
	}
	for _, s := range stores {
		lost += s.countLost(s.kept, s.stored("m1", ""))
		kept += len(s.kept)
	}
	t.Logf("%d faults in %v: %d confirmed orders kept, %d lost", made, time.Since(begun).Round(time.Second), kept, lost)
	if made == 0 {
		t.Error("no fault was made")
	}
	return lost
}

func (c *cluster) openWatchedStores(option string) (stores []*watchedStore) {
	c.pushStore(c.imageOf(databasesImage))
	c.ctl("ingress", "enable")
	for _, kind := range []string{"postgres", "sqlite", "files"} {
		stores = append(stores, &watchedStore{orderStore: c.openStore(kind, option), mayLose: option == ""})
	}
	_, standby := c.inSync(stores[0].volume())
	c.ctl("volume", "move", stores[0].volume(), standby) // so that no copy is from the middle of initdb
	return stores
}

// regularsOf returns a visitor for each store, who orders at every machine through all rounds. It
// has failed if its last order at one of the machines has.
func regularsOf(stores []*watchedStore) (visitors []*sampledVisitor) {
	const patience = 5 * time.Second
	for _, s := range stores {
		var crowds []*customers.Crowd
		for _, m := range trialMachines {
			site := s.through(m)
			site.Timeout = patience
			crowd := site.Start(s.Context(), customers.Load{Customers: 1, Pause: sampleEvery})
			s.Cleanup(func() { crowd.Abort() })
			crowds = append(crowds, crowd)
		}
		address, err := url.Parse(s.url)
		s.check(err)
		visitors = append(visitors, &sampledVisitor{host: address.Host, lastResult: func() (failed error) {
			for _, crowd := range crowds {
				failed = errors.Join(failed, crowd.Steady(1, time.Time{}))
			}
			return failed
		}})
	}
	return visitors
}

// run logs one line, and returns how many confirmed orders were lost.
func (r *confirmRound) run(number int, f confirmFault) (lost int) {
	begun := time.Now()
	for _, s := range r.stores {
		s.holder, s.standby = r.inSync(s.volume())
		s.crowds, s.recent = map[string]*customers.Crowd{}, nil
	}
	for _, m := range trialMachines {
		r.admitAt(m)
	}
	r.awaitOrders(3, r.crowdsBut("")...)
	r.aimAt(f.role)
	pause(r.cluster, r.upTo(2*time.Second)) // anywhere between two ordinary rounds of replication
	hit, judged := time.Now(), false
	defer func() {
		if !judged {
			r.Logf("round %d stopped in the %v %s, begun at %s", number, f, r.victim, hit.Format("15:04:05.000"))
		}
	}()
	f.make(r)
	r.awaitRejoined()
	r.awaitOrders(3, r.crowdsBut("")...)
	for _, s := range r.stores {
		for m, crowd := range s.crowds {
			orders := crowd.Stop()
			s.recent = append(s.recent, orders...)
			isSpared := m != r.victim && s.holder != r.victim
			if failed := customers.Failed(orders); isSpared && len(failed) > 0 {
				r.Logf("note: %s kept its holder, but %d orders at %s failed; the first: %v", s.name, len(failed), m, failed[0])
			}
		}
	}
	var outcomes []string
	for _, s := range r.stores {
		outcome, lacks := s.judge(begun, r.victim)
		outcomes, lost = append(outcomes, outcome), lost+lacks
		failed := slices.DeleteFunc(customers.Failed(s.recent), func(o customers.Order) bool { return o.Answered.Before(hit) })
		if f.kind == "drain" && len(failed) > 0 {
			r.Errorf("%s: the drain failed %d orders; one of them: %v", s.name, len(failed), failed[0])
		}
	}
	judged = true
	r.Logf("%d %s %v %s%s, %.0f s: %s", number, hit.Format(time.TimeOnly), f, r.victim, r.lasted, time.Since(begun).Seconds(), strings.Join(outcomes, "; "))
	return lost
}

func (r *confirmRound) upTo(limit time.Duration) time.Duration {
	return time.Duration(r.random.Int64N(int64(limit)))
}

// aimAt chooses the victim by its role for one of the stores. Each machine is an ingress, so that
// role goes to the one that has no copy.
func (r *confirmRound) aimAt(role string) {
	s := r.stores[r.random.IntN(len(r.stores))]
	r.victim = map[string]string{"holder": s.holder, "standby": s.standby, "ingress": thirdMachine(s.holder, s.standby)}[role]
	if role == "leader" {
		r.eventually("a machine leads", recoveryLimit, func() (string, bool) {
			r.victim = r.engineLeader()
			return "none", r.victim != ""
		})
	}
}

func (r *confirmRound) admitAt(machine string) {
	for _, s := range r.stores {
		s.crowds[machine] = s.admit(machine, customers.Load{Customers: 1, Pause: 100 * time.Millisecond})
	}
}

func (r *confirmRound) crowdsBut(machine string) (crowds []*customers.Crowd) {
	for _, s := range r.stores {
		for m, crowd := range s.crowds {
			if m != machine {
				crowds = append(crowds, crowd)
			}
		}
	}
	return crowds
}

// last keeps a fault until the other machines confirm orders again, and for at least 5 s. One in three
// ends at a random moment instead: before a freeze, in it, or during an election.
func (r *confirmRound) last() {
	begun, ending := time.Now(), "until orders were confirmed"
	if r.random.IntN(3) == 0 {
		ending = "chosen at random"
		pause(r.cluster, r.upTo(10*time.Second))
	} else {
		r.awaitOrders(1, r.crowdsBut(r.victim)...)
		pause(r.cluster, 5*time.Second-time.Since(begun)) // a machine without copies holds up no order
	}
	r.lasted = fmt.Sprintf(" for %.1f s (%s)", time.Since(begun).Seconds(), ending)
}

// disturb takes the result of a fault that Heal ends.
func (r *confirmRound) disturb(made error) {
	r.check(made)
	r.last()
	r.check(r.lab.Heal())
}

func (r *confirmRound) powerCut() {
	r.cutPowerAfter(r.victim, r.random.IntN(2) == 0)
	for _, s := range r.stores { // no answer can come, and TCP would take long to notice
		s.recent = append(s.recent, s.crowds[r.victim].Abort()...)
	}
	r.last()
	r.powerOn(r.victim)
	r.admitAt(r.victim)
}

func (r *confirmRound) drain() {
	r.ctl("machine", "drain", r.victim)
	r.awaitOrders(1, r.crowdsBut("")...)
	r.ctl("machine", "restore", r.victim)
}

// judge compares the orders of a round with the store's. Its outcome begins like "files m1+m2>m2":
// the holder and the standby before the fault, and the holder after it.
func (s *watchedStore) judge(begun time.Time, victim string) (outcome string, lost int) {
	stored := s.stored(victim, fmt.Sprint(begun.UnixMilli()))
	lost = s.countLost(s.recent, stored)
	slices.Sort(stored)
	for _, o := range s.recent {
		if _, found := slices.BinarySearch(stored, o.ID); found && o.Err == nil {
			s.kept = append(s.kept, o)
		}
	}
	holder, _ := s.inSync(s.volume())
	failed := len(customers.Failed(s.recent))
	return fmt.Sprintf("%s %s+%s>%s %d confirmed %d failed %d lost", s.name, s.holder, s.standby, holder, len(s.recent)-failed, failed, lost), lost
}

// countLost fails the test for a loss, unless the routes lack the option.
func (s *watchedStore) countLost(orders []customers.Order, stored []string) int {
	lost := customers.Lost(orders, stored)
	if len(lost) > 0 && !s.mayLose {
		s.Errorf("%s lacks %d confirmed orders, from\n%v to\n%v", s.name, len(lost), lost[0], lost[len(lost)-1])
	}
	return len(lost)
}
