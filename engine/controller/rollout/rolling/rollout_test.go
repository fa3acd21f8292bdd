//test:norace it computes in one goroutine
package rolling

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/unit"
)

var start = time.Unix(1700000000, 0)

// group reads instances such as "old healthy, new failing 2s": how long one has been so is
// an hour unless it is said.
func group(t *testing.T, text string) Group {
	t.Helper()
	g := Group{Settle: 10 * time.Second}
	for i, one := range strings.Split(text, ", ") {
		words := strings.Fields(one)
		c := Instance{Name: fmt.Sprint(i + 1), New: words[0] == "new", State: -1, Since: start.Add(-time.Hour),
			Why: "it ended"}
		for s := Away; s <= Failed; s++ {
			if s.String() == words[1] {
				c.State = s
			}
		}
		if c.State < 0 {
			t.Fatalf("no such state: %s", words[1])
		}
		if len(words) > 2 {
			d, err := time.ParseDuration(words[2])
			if err != nil {
				t.Fatal(err)
			}
			c.Since = start.Add(-d)
		}
		g.Instances = append(g.Instances, c)
	}
	return g
}

func (s Step) String() string {
	var parts []string
	for _, i := range s.Take {
		parts = append(parts, fmt.Sprint(i+1))
	}
	text := "wait"
	switch {
	case s.Why != "":
		text = "back: " + s.Why
	case s.Done:
		text = "done"
	case len(parts) > 0:
		text = "take " + strings.Join(parts, " ")
	}
	if !s.At.IsZero() {
		text += fmt.Sprintf(", again in %v", s.At.Sub(start))
	}
	return text
}

func TestNext(t *testing.T) {
	for _, test := range []struct {
		name, instances, want string
		change                func(*Group)
	}{
		{name: "a single unit changes at once", instances: "old healthy", want: "take 1"},
		{name: "and is watched", instances: "new healthy 4s", want: "wait, again in 6s"},
		{name: "until it has settled", instances: "new healthy 10s", want: "done"},
		{name: "one that served until its last change is not taken as down", instances: "old changing, old changing, old changing", want: "take 1",
			change: func(g *Group) {
				g.Instances[1].Unconfirmed = true
				g.Instances[2].Unconfirmed = true
			}},
		{name: "the first goes alone", instances: "old healthy, old healthy, old healthy", want: "take 1"},
		{name: "the next waits for it", instances: "new healthy 4s, old healthy, old healthy", want: "wait, again in 6s"},
		{name: "also while it starts", instances: "new changing, old healthy, old healthy", want: "wait"},
		{name: "then the next goes", instances: "new healthy, old healthy, old healthy", want: "take 2"},
		{name: "one that ends stops all", instances: "new healthy, new failed, old healthy", want: "back: 2: it ended"},
		{name: "one that is down gets a little time", instances: "new failing 1s, old healthy", want: "wait, again in 2s"},
		{name: "but not more", instances: "new failing 3s, old healthy", want: "back: 1: it ended"},
		{name: "one that is down already goes first", instances: "old healthy, old failed, old healthy", want: "take 2"},
		{name: "all that have failed go together", instances: "old changing 0s, old changing 0s", want: "take 1 2"},
		{name: "but not those that only start", instances: "old changing 0s, old changing 0s", want: "take 1, again in 1m0s",
			change: func(g *Group) { g.Instances[1].Starting = true }},
		{name: "one that goes down later keeps its version", instances: "new healthy 2s, old changing 0s", want: "wait, again in 8s"},
		{name: "until the first has settled", instances: "new healthy, old changing 0s", want: "take 2"},
		{name: "or seems to need it", instances: "new changing, old changing 1m", want: "take 2"},
		{name: "a silent machine keeps nobody from it", instances: "old away, old healthy, old healthy", want: "take 2"},
		{name: "but it isn't over without it", instances: "old away, new healthy, new healthy", want: "wait"},
		{name: "one that has it and fell silent is not waited for", instances: "new away, new healthy, new healthy", want: "done"},
		{name: "nothing is known of a unit alone on a silent machine", instances: "new away", want: "wait"},
		{name: "one that fits nowhere may fit with it", instances: "old unplaced", want: "take 1"},
		{name: "but not before another has tried it", instances: "old unplaced, old healthy, old healthy", want: "take 2"},
		{name: "several at once where fewer have to stay", instances: "new healthy, old healthy, old healthy, old healthy", want: "take 2 3",
			change: func(g *Group) { g.MinAvailable = unit.Available{Count: 2} }},
		{name: "but the first goes alone all the same", instances: "old healthy, old healthy, old healthy, old healthy", want: "take 1",
			change: func(g *Group) { g.MinAvailable = unit.Available{Count: 1} }},
		{name: "none where too few are healthy", instances: "new healthy, old healthy, old away", want: "wait",
			change: func(g *Group) { g.MinAvailable = unit.Available{Count: 2} }},
		{name: "one may always change", instances: "old healthy, old healthy", want: "take 1",
			change: func(g *Group) { g.MinAvailable = unit.Available{Count: 2} }},
		{name: "others count", instances: "new healthy, old healthy, old healthy", want: "take 2 3",
			change: func(g *Group) {
				g.MinAvailable = unit.Available{Count: 2}
				g.Others = Others{Launched: 2, Healthy: 1}
			}},
		{name: "a trusted first copy settles all the same", instances: "new healthy 9s, old healthy, old healthy", want: "wait, again in 1s", change: trusted},
		{name: "the second need not", instances: "new healthy, new healthy 1s, old healthy", want: "take 3, again in 9s", change: trusted},
		{name: "but its first report is not believed", instances: "new healthy, new healthy 0s, old healthy", want: "wait, again in 150ms", change: trusted},
		{name: "and it is still watched", instances: "new healthy, new healthy 2s, new healthy 1s", want: "wait, again in 8s", change: trusted},
		{name: "one that is not trusted settles", instances: "new healthy, new healthy 1s, old healthy", want: "wait, again in 9s",
			change: func(g *Group) { g.Instances[0].Trusted = true }},
		{name: "so does one whose first copy has moved or restarted", instances: "new healthy 1s, new healthy 2s, old healthy", want: "wait, again in 8s", change: trusted},
		{name: "or has fallen silent", instances: "new away, new healthy 2s, old healthy", want: "wait, again in 8s", change: trusted},
		{name: "or has exited", instances: "new finished, new healthy 2s, old healthy", want: "wait, again in 8s", change: trusted},
		{name: "or was never restarted", instances: "new healthy, new healthy 2s, old healthy", want: "wait, again in 8s",
			change: func(g *Group) {
				trusted(g)
				g.Instances[0].Untouched = true
			}},
		{name: "a held version is tried", instances: "old healthy, old healthy", want: "take 1", change: held},
		{name: "and goes no further", instances: "new healthy, old healthy", want: "wait", change: held},
		{name: "nor to copies that are down", instances: "new healthy, old changing, old changing", want: "wait", change: held},
		{name: "of which only one tries it", instances: "old unplaced, old changing, old changing", want: "take 1 2", change: held},
		{name: "even if its machine falls silent", instances: "new away, old healthy, old healthy", want: "wait", change: held},
		{name: "back, the youngest goes first", instances: "old healthy 12s, old healthy 1s, old healthy 2s", want: "take 2", change: backwards},
		{name: "or else the last", instances: "old healthy, old healthy, old healthy", want: "take 3", change: backwards},
		{name: "a job need not settle", instances: "new finished 0s, old finished", want: "take 2"},
		{name: "no time to settle", instances: "new healthy 0s, old healthy", want: "take 2", change: func(g *Group) { g.Settle = 0 }},
		{name: "back, the one that is down goes first", instances: "old healthy, old failed, new healthy", want: "take 2", change: backwards},
		{name: "the next waits until it is healthy", instances: "old healthy, new changing, new healthy", want: "wait", change: backwards},
		{name: "then it goes", instances: "old healthy, new healthy 0s, new healthy", want: "take 1", change: backwards},
		{name: "there is no way further back", instances: "old healthy, new failed, new healthy", want: "wait", change: backwards},
	} {
		t.Run(test.name, func(t *testing.T) {
			g := group(t, test.instances)
			if test.change != nil {
				test.change(&g)
			}
			if got := Next(g, start).String(); got != test.want {
				t.Errorf("%s: got %s, want %s", test.instances, got, test.want)
			}
		})
	}
}

func trusted(g *Group) {
	for i := range g.Instances {
		g.Instances[i].Trusted = true
	}
}

func held(g *Group) { g.Held = true }

func backwards(g *Group) { g.Back = true }

// trial is a group that a rollout is tried on.
type trial struct {
	Group
	r     *rand.Rand
	now   time.Time
	bad   bool // the new version fails
	story strings.Builder
}

// TestRollout: whatever happens meanwhile, all instances end with the new version, or all
// with the old one, and no decision leaves too few healthy.
func TestRollout(t *testing.T) {
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 17))
		try := &trial{r: r, now: start, bad: r.IntN(3) == 0}
		try.Settle = time.Duration(r.IntN(3)) * 5 * time.Second
		for i := range 1 + r.IntN(6) {
			try.Instances = append(try.Instances, Instance{Name: fmt.Sprint(i),
				State: []State{Away, Unplaced, Changing, Healthy, Failing, Failed}[r.IntN(6)], Since: start, Why: "it ended"})
		}
		if seed%2 == 0 {
			trusted(&try.Group)
		}
		if r.IntN(2) == 0 {
			try.MinAvailable = unit.Available{Count: r.IntN(len(try.Instances) + 1)}
		}
		if fault := try.run(); fault != "" {
			t.Fatalf("seed %d: %s\n%s", seed, fault, &try.story)
		}
	}
}

func (try *trial) run() (fault string) {
	for range 1000 {
		if try.r.IntN(5) == 0 { // another leader counts from now on
			for i := range try.Instances {
				try.Instances[i].Since = try.now
			}
		}
		next := Next(try.Group, try.now)
		fmt.Fprintf(&try.story, "%v %v: %v\n", try.now.Sub(start), try.Instances, next)
		switch {
		case next.Why != "" && !try.bad:
			return "a good version was rolled back"
		case next.Why != "":
			try.Back = true
			for i := range try.Instances {
				try.Instances[i].New = !try.Instances[i].New // those that never got it have the one before
			}
		case next.Done && try.bad && !try.Back:
			return "a bad version stays"
		case next.Done:
			return ""
		}
		if fault := try.take(next.Take); fault != "" {
			return fault
		}
		try.pass()
	}
	return "it never ends"
}

// take makes instances take their next version. Healthy ones are then missing for a while.
func (try *trial) take(which []int) string {
	healthy := try.healthy()
	least := len(try.Instances) - 1
	if try.MinAvailable.IsSet() {
		least = min(least, try.MinAvailable.Count)
	} else {
		least -= len(slices.DeleteFunc(slices.Clone(try.Instances), Instance.there))
	}
	for _, i := range which {
		c := &try.Instances[i]
		if c.New {
			return "a copy is told twice"
		}
		c.New = true
		c.State = Changing
		c.Since = try.now
	}
	if now := try.healthy(); now < healthy && now < least {
		return fmt.Sprintf("%d are healthy, and %d have to be", now, least)
	}
	return ""
}

func (try *trial) healthy() int {
	n := 0
	for _, c := range try.Instances {
		if c.State == Healthy {
			n++
		}
	}
	return n
}

// pass lets some time pass. Every instance that isn't healthy becomes healthy, unless
// its version is bad.
func (try *trial) pass() {
	try.now = try.now.Add(time.Duration(try.r.IntN(8000)) * time.Millisecond)
	for i := range try.Instances {
		c := &try.Instances[i]
		to := c.State
		switch bad := try.bad && c.New != try.Back; {
		case bad && c.State == Changing && try.Settle >= 10*time.Second: // it shows before the version counts as good
			to = []State{Changing, Failing, Failed, Healthy}[try.r.IntN(4)]
		case bad && c.State == Changing:
			to = []State{Changing, Failing, Failed}[try.r.IntN(3)]
		case bad:
			to = Failed
		case c.State == Failing || c.State == Failed:
			to = Changing
		case try.r.IntN(2) == 0:
			to = Healthy
		}
		if to != c.State {
			c.State = to
			c.Since = try.now
		}
	}
}
