package functional

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// quickLeases make a machine's death known, and its fenced units ended, in less than half
// the usual time.
const quickLeases = "[Clusterd]\nMachineLease=2s\n"

// uptime is the time since the host was booted.
func uptime(t testing.TB) time.Duration {
	t.Helper()
	text, err := os.ReadFile("/proc/uptime")
	if err != nil {
		t.Fatal(err)
	}
	seconds, err := strconv.ParseFloat(strings.Fields(string(text))[0], 64)
	if err != nil {
		t.Fatal(err)
	}
	return time.Duration(seconds * float64(time.Second))
}

// awayFault keeps the clusterd of machines from the cluster, and ends that again.
type awayFault struct {
	name       string
	begin, end func(c *cluster, machines []string) error
	forgets    bool // the machine loses its memory, and can report no fence
	frozen     bool // the whole machine is frozen, and may run its units for a moment afterwards
}

func awayFaults() []awayFault {
	each := func(do func(c *cluster, machine string) error) func(*cluster, []string) error {
		return func(c *cluster, machines []string) error {
			errs := make([]error, len(machines))
			var all sync.WaitGroup
			for i, m := range machines {
				all.Go(func() { errs[i] = do(c, m) })
			}
			all.Wait()
			return errors.Join(errs...)
		}
	}
	signal := func(s string) func(*cluster, []string) error {
		return each(func(c *cluster, m string) error {
			_, err := c.lab.Shell(c.Context(), m, []string{"systemctl", "kill", "--kill-whom=main", "--signal=" + s, "clusterd"}, nil, nil, nil)
			return err
		})
	}
	heal := func(c *cluster, m []string) error { return c.lab.Heal(m...) }
	return []awayFault{
		{name: "cut off", begin: func(c *cluster, m []string) error { return c.lab.Partition(m...) }, end: heal},
		{name: "frozen", frozen: true,
			begin: each(func(c *cluster, m string) error { return c.lab.Pause(m) }),
			end:   each(func(c *cluster, m string) error { return c.lab.Resume(m) })},
		{name: "with a clusterd that hangs", begin: signal("STOP"), end: signal("CONT")},
		{name: "deaf", begin: func(c *cluster, m []string) error { return c.lab.PartitionOneWay(m...) }, end: heal},
		{name: "without power", forgets: true,
			begin: each(func(c *cluster, m string) error { return c.lab.Kill(m) }),
			end:   each(func(c *cluster, m string) error { return c.lab.Start(c.Context(), m) })},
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
//	go test ./functional -run '^TestNeverTwoCopies$' -v -timeout 0 -for 45m
//
//test:promise one writer
//test:campaign it repeats its faults
func TestNeverTwoCopies(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "c07", Machines: 4, Config: quickLeases})
	c.ctl("submit", c.file("db@.service", fencedService+"[Service]\nUser=nobody\n"))
	args := []string{"start"}
	for i := range 30 {
		args = append(args, fmt.Sprintf("db@%d", i+1))
	}
	c.ctl(args...)
	begun, sums := time.Now(), map[string]*fencedSum{}
	faults := awayFaults()
	for round := 0; round < len(faults) || time.Since(begun) < *campaignFor; round++ {
		f := faults[round%len(faults)]
		if sums[f.name] == nil {
			sums[f.name] = &fencedSum{}
		}
		c.breakUnder(f, round, sums[f.name])
	}
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		t.Logf("machines %s: %v", name, sums[name])
	}
	for _, m := range c.running() {
		if said := c.journal(m, "clusterd"); strings.Contains(said, "kill process") {
			t.Errorf("clusterd on %s can't kill the units of another user:\n%s", m, said)
		}
	}
	c.returnsWithTheCluster("db@1.service")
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
func (c *cluster) toBreak(round int, where map[string]state) (machines []string, units int) {
	c.Helper()
	has := map[string]int{}
	for _, s := range where {
		has[s.Hostname]++
	}
	all := c.machines()
	slices.SortFunc(all, func(a, b machine) int { return cmp.Compare(has[b.Hostname], has[a.Hostname]) })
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
func (c *cluster) breakUnder(f awayFault, round int, sum *fencedSum) {
	c.Helper()
	where := c.active("db@*")
	broken, hit := c.toBreak(round, where)
	begun := time.Now()
	if err := f.begin(c, broken); err != nil {
		c.Fatal(err)
	}
	frozen := time.Since(begun)
	c.eventually(fmt.Sprintf("units run elsewhere, as %v are %s", broken, f.name), 2*failover, func() (string, bool) {
		units := c.units("db@*")
		return summary(units), !slices.ContainsFunc(units, func(u unit) bool {
			return !slices.ContainsFunc(u.States, func(s state) bool { return s.Active == "active" && !slices.Contains(broken, s.Hostname) })
		})
	})
	thawed := time.Since(begun)
	if err := f.end(c, broken); err != nil {
		c.Fatal(err)
	}
	c.awaitAlive()
	c.eventually("each unit is single again", failover, func() (string, bool) {
		units := c.units("db@*")
		return summary(units), !slices.ContainsFunc(units, func(u unit) bool { return len(u.States) != 1 || u.States[0].Active != "active" })
	})
	for name, s := range where {
		if slices.Contains(broken, s.Hostname) && !f.forgets {
			c.awaitFenceEvent(name, s.Hostname, begun)
			break
		}
	}
	sum.faults, sum.units = sum.faults+1, sum.units+hit
	allowed := time.Duration(0)
	if f.frozen {
		allowed = thawedMax
	}
	for name, lives := range c.fencedLives(begun, 0) {
		if err := risingTokens(lives); err != nil {
			c.Errorf("%s: CLUSTER_FENCE_TOKEN does not rise: %v", name, err)
		}
		if f.frozen {
			lives = withoutStandstill(lives, broken, frozen, thawed)
		}
		both, who := overlap(lives)
		if sum.longest = max(sum.longest, both); both > allowed {
			c.Errorf("%s ran twice for %v (%v %s): %s", name, both, broken, f.name, who)
		}
	}
	c.Logf("%v %s: %d units elsewhere after %v; so far %v", broken, f.name, hit, thawed.Round(time.Second/10), sum)
}

// returnsWithTheCluster leaves a fenced unit's machine alone for so long that the unit ends,
// and no machine can have it instead. It is to start again where it was.
func (c *cluster) returnsWithTheCluster(name string) {
	c.Helper()
	on, begun := c.active(name)[name].Hostname, time.Now()
	others := slices.DeleteFunc(c.running(), func(m string) bool { return m == on })
	for _, m := range others {
		if err := c.lab.Pause(m); err != nil {
			c.Fatal(err)
		}
	}
	state := func() string { return c.show(on, name, "ActiveState")["ActiveState"] }
	c.eventually(name+" ends, as there is no cluster", failover, func() (string, bool) {
		seen := state()
		return seen, seen == "inactive" || seen == "failed" // it is deaf to TERM, and killed
	})
	for _, m := range others {
		if err := c.lab.Resume(m); err != nil {
			c.Fatal(err)
		}
	}
	c.eventually(name+" runs again where it was", failover, func() (string, bool) {
		seen := state()
		return seen, seen == "active"
	})
	c.awaitFenceEvent(name, on, begun)
}

func (c *cluster) awaitFenceEvent(name, machine string, since time.Time) {
	c.Helper()
	want := regexp.MustCompile(`fenced on ` + machine + `: stopped for \w+ because .*`)
	c.eventually("an event says that "+name+" was fenced", failover, func() (string, bool) {
		seen := c.try("events", name, "--since", fmt.Sprint("@", since.Unix())).stdout
		if event := want.FindString(seen); event != "" {
			c.Log(name, event)
		}
		return seen, want.MatchString(seen)
	})
}
