package failover

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/measurement"
	"github.com/clusterd/clusterd/functional/lab"
)

// awayFault keeps the clusterd of machines from the cluster, and ends that again.
type awayFault struct {
	name       string
	begin, end func(c *cluster.Cluster, machines []string) error
	forgets    bool // the machine loses its memory, and can report no fence
	frozen     bool // the whole machine is frozen, and may run its units for a moment afterwards
}

func awayFaults() []awayFault {
	each := func(do func(c *cluster.Cluster, machine string) error) func(*cluster.Cluster, []string) error {
		return func(c *cluster.Cluster, machines []string) error {
			errs := make([]error, len(machines))
			var all sync.WaitGroup
			for i, m := range machines {
				all.Go(func() { errs[i] = do(c, m) })
			}
			all.Wait()
			return errors.Join(errs...)
		}
	}
	signal := func(s string) func(*cluster.Cluster, []string) error {
		return each(func(c *cluster.Cluster, m string) error {
			_, err := c.Lab.Shell(c.Context(), m, []string{"systemctl", "kill", "--kill-whom=main", "--signal=" + s, "clusterd"}, nil, nil, nil)
			return err
		})
	}
	heal := func(c *cluster.Cluster, m []string) error { return c.Lab.Heal(m...) }
	return []awayFault{
		{name: "cut off", begin: func(c *cluster.Cluster, m []string) error { return c.Lab.Partition(m...) }, end: heal},
		{name: "frozen", frozen: true,
			begin: each(func(c *cluster.Cluster, m string) error { return c.Lab.Pause(m) }),
			end:   each(func(c *cluster.Cluster, m string) error { return c.Lab.Resume(m) })},
		{name: "with a clusterd that hangs", begin: signal("STOP"), end: signal("CONT")},
		{name: "deaf", begin: func(c *cluster.Cluster, m []string) error { return c.Lab.PartitionOneWay(m...) }, end: heal},
		{name: "without power", forgets: true,
			begin: each(func(c *cluster.Cluster, m string) error { return c.Lab.Kill(m) }),
			end:   each(func(c *cluster.Cluster, m string) error { return c.Lab.Start(c.Context(), m) })},
	}
}

// thawedMax is for how long a machine that was frozen may run what went elsewhere, as fencing.md
// promises for overloaded CPUs.
const thawedMax = 2 * time.Second

// TestNeverTwoCopies breaks machines with many units that have Fencing=lease, in one way
// after the other, until these run elsewhere. By what the units note on their
// machines, none is to run twice at any moment.
//
// Four machines with MachineLease=2s run 30 units. Each fault hits one or two machines: a partition,
// a one-way partition in which the machine sends but does not receive, a hung clusterd, a power cut,
// or a pause. Only a paused machine may cause an overlap, when it resumes. For a long run:
//
//	go test ./functional/e2e/failover -run '^TestNeverTwoCopies$' -v -timeout 0 -for 45m
//
//test:promise one writer
//test:campaign it repeats its faults
func TestNeverTwoCopies(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "c07", Machines: 4, Config: cluster.QuickLeases})
	c.Ctl("submit", c.File("db@.service", fencedService+"[Service]\nUser=nobody\n"))
	args := []string{"start"}
	for i := range 30 {
		args = append(args, fmt.Sprintf("db@%d", i+1))
	}
	c.Ctl(args...)
	begun, sums := time.Now(), map[string]*fencedSum{}
	faults := awayFaults()
	for round := 0; round < len(faults) || time.Since(begun) < *cluster.CampaignFor; round++ {
		f := faults[round%len(faults)]
		if sums[f.name] == nil {
			sums[f.name] = &fencedSum{}
		}
		breakUnder(c, f, round, sums[f.name])
	}
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		t.Logf("machines %s: %v", name, sums[name])
	}
	for _, m := range c.Running() {
		if said := c.Journal(m, "clusterd"); strings.Contains(said, "kill process") {
			t.Errorf("clusterd on %s can't kill the units of another user:\n%s", m, said)
		}
	}
	returnsWithTheCluster(c, "db@1.service")
}

// fencedSum is what came of all faults of one kind.
type fencedSum struct {
	faults, units int
	longest       time.Duration // for which a unit ran twice
}

func (s *fencedSum) String() string {
	return fmt.Sprintf("%d faults hit %d units; two copies for %v at most", s.faults, s.units, s.longest.Round(time.Millisecond))
}

// toBreak are the machine with most units, and every other time a second one. Most of the
// control machines are left alone: the cluster is to go on.
func toBreak(c *cluster.Cluster, round int, where map[string]cluster.UnitState) (machines []string, units int) {
	c.Helper()
	has := map[string]int{}
	for _, s := range where {
		has[s.Hostname]++
	}
	all := c.Machines()
	slices.SortFunc(all, func(a, b cluster.Machine) int { return cmp.Compare(has[b.Hostname], has[a.Hostname]) })
	members := 0
	for _, m := range all {
		if m.Member && members == 1 || len(machines) > round%2 {
			continue
		}
		if m.Member {
			members++
		}
		machines, units = append(machines, m.Hostname), units+has[m.Hostname]
	}
	return machines, units
}

// breakUnder breaks machines until their units run elsewhere, heals them, and adds up for
// how long a unit ran twice.
func breakUnder(c *cluster.Cluster, f awayFault, round int, sum *fencedSum) {
	c.Helper()
	where := c.Active("db@*")
	broken, hit := toBreak(c, round, where)
	begun := time.Now()
	if err := f.begin(c, broken); err != nil {
		c.Fatal(err)
	}
	frozen := time.Since(begun)
	c.Eventually(fmt.Sprintf("units run elsewhere, as %v are %s", broken, f.name), 2*cluster.Failover, func() (string, bool) {
		units := c.Units("db@*")
		return cluster.Summary(units), !slices.ContainsFunc(units, func(u cluster.Unit) bool {
			return !slices.ContainsFunc(u.States, func(s cluster.UnitState) bool { return s.Active == "active" && !slices.Contains(broken, s.Hostname) })
		})
	})
	thawed := time.Since(begun)
	if err := f.end(c, broken); err != nil {
		c.Fatal(err)
	}
	c.AwaitAlive()
	c.Eventually("each unit is single again", cluster.Failover, func() (string, bool) {
		units := c.Units("db@*")
		return cluster.Summary(units), !slices.ContainsFunc(units, func(u cluster.Unit) bool { return len(u.States) != 1 || u.States[0].Active != "active" })
	})
	for name, s := range where {
		if slices.Contains(broken, s.Hostname) && !f.forgets {
			awaitFenceEvent(c, name, s.Hostname, begun)
			break
		}
	}
	sum.faults, sum.units = sum.faults+1, sum.units+hit
	allowed := time.Duration(0)
	if f.frozen {
		allowed = thawedMax
	}
	for name, lives := range fencedLives(c, begun, 0) {
		if err := measurement.RisingTokens(lives); err != nil {
			c.Errorf("%s: CLUSTER_FENCE_TOKEN does not rise: %v", name, err)
		}
		if f.frozen {
			lives = withoutStandstill(lives, broken, frozen, thawed)
		}
		both, who := measurement.Overlap(lives)
		if sum.longest = max(sum.longest, both); both > allowed {
			c.Errorf("%s ran twice for %v (%v %s): %s", name, both, broken, f.name, who)
		}
	}
	c.Logf("%v %s: %d units elsewhere after %v; so far %v", broken, f.name, hit, thawed.Round(time.Second/10), sum)
}

// returnsWithTheCluster leaves a fenced unit's machine alone for so long that the unit ends,
// and no machine can have it instead. It is to start again where it was.
func returnsWithTheCluster(c *cluster.Cluster, name string) {
	c.Helper()
	on, begun := c.Active(name)[name].Hostname, time.Now()
	others := slices.DeleteFunc(c.Running(), func(m string) bool { return m == on })
	for _, m := range others {
		if err := c.Lab.Pause(m); err != nil {
			c.Fatal(err)
		}
	}
	state := func() string { return c.Show(on, name, "ActiveState")["ActiveState"] }
	c.Eventually(name+" ends, as there is no cluster", cluster.Failover, func() (string, bool) {
		seen := state()
		return seen, seen == "inactive" || seen == "failed" // it is deaf to TERM, and killed
	})
	for _, m := range others {
		if err := c.Lab.Resume(m); err != nil {
			c.Fatal(err)
		}
	}
	c.Eventually(name+" runs again where it was", cluster.Failover, func() (string, bool) {
		seen := state()
		return seen, seen == "active"
	})
	awaitFenceEvent(c, name, on, begun)
}

func awaitFenceEvent(c *cluster.Cluster, name, machine string, since time.Time) {
	c.Helper()
	want := regexp.MustCompile(`fenced on ` + machine + `: stopped for \w+ because .*`)
	c.Eventually("an event says that "+name+" was fenced", cluster.Failover, func() (string, bool) {
		seen := c.Try("events", name, "--since", fmt.Sprint("@", since.Unix())).Stdout
		if event := want.FindString(seen); event != "" {
			c.Log(name, event)
		}
		return seen, want.MatchString(seen)
	})
}
