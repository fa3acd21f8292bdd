package replication

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// The flags of TestNoConfirmedWriteIsLost.
var (
	confirmFaults   = flag.Int("confirm-faults", 0, "how many random faults to make; with -for, at most so many")
	confirmKinds    = flag.String("confirm-kinds", "", "a regular expression for faults, such as 'pause of the holder'")
	confirmValue    = flag.String("confirm", byDefault, "the value of confirm= under faults: default, always or replicated")
	confirmStores   = flag.String("confirm-stores", "", "the stores under faults, with their copies, as in "+allStores)
	confirmMachines = flag.Int("confirm-machines", 0, "3 or 4; 0: as many as the faults need")
)

const (
	byDefault = "default" // the routes have no confirm=
	allStores = "postgres=2,sqlite=3,files=2,keys=2,rename=3"
	// primaryFaults are the plain faults of a primary.
	primaryFaults = "^(power cut|partition|one-way partition|pause|drain) of the holder$"
)

// TestNoConfirmedWriteIsLost hits stores with random faults, on machines that lose cached writes. Each
// must take orders again without an operator, unless no copy is proven, and have all that it has confirmed.
// No event may say anything false. Without flags, it leaves the costly faults to the tests below.
//
// The clients log each confirmation. A long run has five stores, and makes power cuts, partitions,
// pauses, drains, bursts, second deaths, and hung, full and reverted disks. Every other fault comes
// during a drain, a move, an update or a restore:
//
//	make soak TESTS=TestNoConfirmedWriteIsLost
//
//test:promise confirmed writes
//test:campaign faults of each role
//test:data confirmed orders
func TestNoConfirmedWriteIsLost(t *testing.T) {
	c := confirmCampaign{name: "confirm", value: *confirmValue, kinds: *confirmKinds, count: *confirmFaults}
	c.stores = cmp.Or(*confirmStores, allStores)
	c.machines = *confirmMachines
	if *confirmFaults == 0 && *cluster.CampaignFor == 0 && *confirmKinds == "" {
		c.kinds = primaryFaults
		c.stores = cmp.Or(*confirmStores, "postgres=2,keys=2,rename=3")
	}
	c.run(t)
}

func TestConfirmedWritesOutlastCutsInOperations(t *testing.T) {
	const kinds = "^power cut of the holder during"
	confirmCampaign{name: "operations", value: byDefault, kinds: kinds, stores: "files=2"}.run(t)
}

func TestConfirmedWritesOutlastBursts(t *testing.T) {
	confirmCampaign{name: "bursts", value: workloads.Always, kinds: "^burst", stores: "files=2"}.run(t)
}

func TestConfirmedWritesOutlastCutsInBursts(t *testing.T) {
	confirmCampaign{name: "burstcuts", value: workloads.Always, kinds: "^power cut (in|on) ", stores: "sqlite=2"}.run(t)
}

func TestConfirmedWritesOutlastHungPrimaries(t *testing.T) {
	confirmCampaign{name: "hungholder", value: workloads.Always, kinds: "^hung .* holder", stores: "keys=2"}.run(t)
}

func TestConfirmedWritesOutlastBadStandbys(t *testing.T) {
	confirmCampaign{name: "badstandby", value: workloads.Always, kinds: "^(hung|full) .* standby", stores: "rename=2"}.run(t)
}

func TestConfirmedWritesOutlastRevertedDisks(t *testing.T) {
	confirmCampaign{name: "reverts", value: workloads.Always, kinds: "revert", stores: "files=2"}.run(t)
}

func TestConfirmedWritesOutlastTwoDeaths(t *testing.T) {
	confirmCampaign{name: "twodeaths", value: workloads.Always, kinds: "^two deaths", stores: "keys=2,files=3"}.run(t)
}

// TestWritesAreLostWithoutConfirmation is the control of TestNoConfirmedWriteIsLost. Its routes
// have confirm=no, so it must find losses.
func TestWritesAreLostWithoutConfirmation(t *testing.T) {
	control := confirmCampaign{name: "control", value: "no", kinds: primaryFaults, count: 25}
	control.stores = "postgres=2,keys=2,rename=3"
	if control.run(t) == 0 {
		t.Error("nothing was lost with confirm=no, so these faults prove nothing")
	}
}

// confirmCampaign is a row of faults in one lab.
type confirmCampaign struct {
	name     string
	value    string // of confirm=, or byDefault
	kinds    string // a regular expression for the faults
	stores   string // like allStores
	count    int    // 0: as many as it has kinds of faults, or until -for is over
	machines int    // 0: as many as the faults need
}

// choose returns the campaign's faults, and the size of its lab.
func (p confirmCampaign) choose() (faults []confirmFault, machines int) {
	kinds := regexp.MustCompile(p.kinds)
	machines = max(p.machines, 3)
	for _, f := range allConfirmFaults() {
		lacksOption := f.needsAlways && !isStrict(p.value)
		lacksWorker := f.needsWorker && p.machines == 3
		if !kinds.MatchString(f.String()) || lacksOption || lacksWorker {
			continue
		}
		faults = append(faults, f)
		if f.needsWorker {
			machines = 4
		}
	}
	return faults, machines
}

// shuffled has each fault as often as its weight says. Each comes once before any comes again.
func shuffled(faults []confirmFault, random *rand.Rand) (row []confirmFault) {
	left := slices.Clone(faults)
	for pass := 1; len(left) > 0; pass++ {
		random.Shuffle(len(left), func(i, j int) { left[i], left[j] = left[j], left[i] })
		row = append(row, left...)
		left = slices.DeleteFunc(left, func(f confirmFault) bool { return f.weight <= pass })
	}
	return row
}

// faultDeck deals faults without end. It is empty if the campaign has none of its sort.
type faultDeck struct {
	faults, row []confirmFault
	dealt       int
}

// deal also says whether the fault has come before.
func (d *faultDeck) deal(random *rand.Rand) (_ confirmFault, isRepeated bool) {
	if d.dealt == len(d.row) {
		d.row = append(d.row, shuffled(d.faults, random)...)
	}
	d.dealt++
	return d.row[d.dealt-1], d.dealt > len(d.faults)
}

// faultDealer lets half of the faults interrupt an operation, if the campaign has both sorts.
type faultDealer struct {
	plain, during faultDeck
	made          int
	interrupted   int // a fault that came too late for its operation does not count
}

func newFaultDealer(faults []confirmFault) *faultDealer {
	d := &faultDealer{}
	for _, f := range faults {
		deck := &d.plain
		if f.during != nil {
			deck = &d.during
		}
		deck.faults = append(deck.faults, f)
	}
	return d
}

func (d *faultDealer) nextDeck() *faultDeck {
	isDue := 2*d.interrupted <= d.made
	if len(d.plain.faults) == 0 || isDue && len(d.during.faults) > 0 {
		return &d.during
	}
	return &d.plain
}

// run returns how many confirmed orders were lost. A loss ends it while its traces are fresh.
func (p confirmCampaign) run(t *testing.T) (lost int) {
	faults, machines := p.choose()
	if len(faults) == 0 {
		t.Fatalf("-confirm-kinds %s matches no fault", p.kinds)
	}
	cluster.TakeBusyTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: cluster.CampaignLab(p.name), Machines: machines}))
	stores := p.openStores(c)
	defer workloads.SampleSideBySide(c, regularsOf(stores)...)()
	begun := time.Now()
	dealer := newFaultDealer(faults)
	defer func() { // also after a round that never ends
		if t.Failed() {
			t.Log(c.Try("status"), c.Try("events"))
		}
		c.Check(c.Lab.Heal()) // a hung disk would hold up the collection of evidence
		t.Logf("%d faults in %v, %d of them during an operation: %s, %d lost",
			dealer.made, time.Since(begun).Round(time.Second), dealer.interrupted, totalsOf(stores), lost)
	}()
	random := rand.New(rand.NewPCG(*cluster.Seed, 0))
	goesOn := cluster.BeginCampaign(cmp.Or(p.count, len(faults)))
	isComplete := func() bool { return !goesOn(dealer.made) || p.count > 0 && dealer.made == p.count }
	for ; !isComplete() && lost == 0; dealer.made++ {
		fault, isRepeated := dealer.nextDeck().deal(random)
		r := &confirmRound{Cluster: c, stores: stores, random: random, fault: fault}
		r.endsEarly = isRepeated && random.IntN(2) == 0
		lost += r.run(dealer.made + 1)
		if r.interrupts {
			dealer.interrupted++
		}
	}
	for _, s := range stores {
		lost += len(s.findLost(s.kept, s.Stored("m1", "")))
	}
	return lost
}

func totalsOf(stores []*watchedStore) string {
	var events, refused, kept int
	var paused time.Duration
	for _, s := range stores {
		paused = max(paused, s.longestPause)
		events += s.eventCount
		refused += s.refusedCount
		kept += len(s.kept)
	}
	return fmt.Sprintf("the longest pause was %.1f s, %d events and %d refusals checked, %d confirmed orders kept",
		paused.Seconds(), events, refused, kept)
}

func (p confirmCampaign) openStores(c *cluster.Cluster) (stores []*watchedStore) {
	base, err := lab.Busybox(c.Context())
	c.Check(err)
	if strings.Contains(p.stores, "postgres") || strings.Contains(p.stores, "sqlite") {
		base = testimages.ImageOf(c, testimages.DatabasesImage)
	}
	workloads.PushStore(c, base)
	c.Ctl("ingress", "enable", "--machines", strings.Join(c.Running(), ","))
	option := ""
	if p.value != byDefault {
		option = "confirm=" + p.value
	}
	for store := range strings.SplitSeq(p.stores, ",") {
		kind, number, _ := strings.Cut(store, "=")
		copies, err := strconv.Atoi(number)
		if err != nil || !strings.Contains(","+allStores, ","+kind+"=") {
			c.Fatalf("-confirm-stores has %q; write it as in %s", store, allStores)
		}
		if kind == "keys" && p.value == "replicated" { // its volumes can part, as the plan says
			continue
		}
		s := &watchedStore{OrderStore: workloads.OpenStore(c, kind, option, copies), value: p.value, copies: copies}
		s.settle()
		if kind == "postgres" { // so that no copy is from the middle of initdb
			s.moveTo(s.standbys[0])
		}
		stores = append(stores, s)
	}
	return stores
}

// regularsOf returns a visitor for each store, who orders at every machine through all rounds. It
// has failed if its last order at one of the machines has.
func regularsOf(stores []*watchedStore) (visitors []*workloads.SampledVisitor) {
	const timeout = 5 * time.Second
	for _, s := range stores {
		var crowds []*customers.Crowd
		for _, m := range s.Running() {
			site := s.Through(m)
			site.Timeout = timeout
			crowd := site.Start(s.Context(), customers.Load{Customers: 1, Pause: workloads.SampleEvery})
			s.Cleanup(func() { crowd.Abort() })
			crowds = append(crowds, crowd)
		}
		address, err := url.Parse(s.URL)
		s.Check(err)
		visitors = append(visitors, &workloads.SampledVisitor{Host: address.Host, LastResult: func() (failed error) {
			for _, crowd := range crowds {
				failed = errors.Join(failed, crowd.Steady(1, time.Time{}))
			}
			return failed
		}})
	}
	return visitors
}
