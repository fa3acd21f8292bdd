package replica

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/lineage"
)

// trio is a dataset that a holds in term 1, with the standbys b and c. Machines are ready unless they are lost.
type trio struct {
	Cluster
	d       *registry.Dataset
	reports map[string]*registry.DatasetReplica
	lost    map[string]Machine
}

var firstTerm = &registry.Term{Epoch: 1, Count: 1}

func newTrio() *trio {
	return &trio{
		Cluster: fixed{}, lost: map[string]Machine{},
		d:       &registry.Dataset{Volumes: []string{"data"}, Copies: 3, MaxLossMs: 20_000, Term: firstTerm, Started: true, Primary: "a", Standbys: []string{"b", "c"}},
		reports: map[string]*registry.DatasetReplica{"a": {Live: firstTerm, Term: firstTerm}, "b": {}, "c": {}},
	}
}

func (c *trio) Machine(id string) Machine {
	m, lost := c.lost[id]
	m.Name, m.Ready, m.Fenced = id, !lost, lost
	return m
}

func (c *trio) has(id string, sequence int, line string) *registry.DatasetReplica {
	r := c.reports[id]
	r.Complete, r.Newest, r.Line, r.BehindMs = true, fmt.Sprintf("1.1.%d.00000000", sequence), line, 9_000
	return r
}

// step lets the machines report, and the leader decide.
func (c *trio) step() string {
	for id, r := range c.reports {
		if c.Machine(id).Ready {
			r.Term = c.d.Term
		}
	}
	next := Decide(State{Dataset: c.d, Reports: c.reports, Epoch: 1, Wanted: true, Cluster: c})
	c.d = next.Dataset
	return next.Event + c.d.Waits
}

func (c *trio) elects(t *testing.T, want string) {
	t.Helper()
	if !c.d.InElection() {
		c.step()
	}
	if got := c.step(); !strings.Contains(got+".", want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestPrimaryThatReturnsSetBackLosesTheElection(t *testing.T) {
	c := newTrio()
	c.lost["a"] = Machine{}
	c.step()
	clear(c.lost)
	c.has("a", 5, "1.1.5/a/0")
	c.has("b", 9, "1.1.9/a/0")
	c.elects(t, "the copy on b takes over from a")
}

func TestElectionPrefersTheBranchThatWasServedLast(t *testing.T) {
	for line, want := range map[string]string{"1.1.5/a/100 1.1.50/b/200": "b", "1.1.5/a/100 1.1.6/b/400": "a"} {
		c := newTrio()
		c.lost["a"] = Machine{}
		c.step()
		clear(c.lost)
		c.has("a", 6, line)
		c.has("b", 9, "1.1.5/a/100 1.1.9/c/300")
		if c.step(); c.d.Primary != want || c.d.InElection() {
			t.Errorf("a has %s: want the holder %s, got %v", line, want, c.d)
		}
	}
}

func TestPrimaryThatWinsAgainGivesNoWriteUp(t *testing.T) {
	c := newTrio()
	c.lost["a"] = Machine{}
	c.step()
	clear(c.lost)
	c.has("a", 9, "1.1.9/a/0")
	c.has("b", 9, "1.1.9/a/0")
	if c.step(); c.d.Primary != "a" || c.d.InElection() || lineage.HeldSince(c.d).Count != 1 {
		t.Fatalf("got %v", c.d)
	}
	c.d.Term, c.d.Primary = &registry.Term{Epoch: 1, Count: 5}, "b"
	if got := lineage.HeldSince(c.d); got.Count != 5 {
		t.Errorf("in a later term with another holder, b is to have all writes since %v", got)
	}
}

func TestSetBackPrimaryStopsItsUnitsAndYields(t *testing.T) {
	c := newTrio()
	c.has("a", 50, "1.1.5/a/0 1.1.50/b/0").SetBack = &registry.SetBack{Standby: "c", ServedMs: 15_000, InUse: true}
	c.has("b", 50, "1.1.5/a/0 1.1.50/b/0")
	c.has("c", 9, "1.1.9/a/0").BehindMs = 40_000
	for range 2 {
		if c.step(); c.d.Phase != registry.DatasetPhase_DATASET_HANDING_OVER {
			t.Fatalf("its units are not told to leave: %v", c.d)
		}
	}
	c.reports["a"].SetBack.InUse = false
	c.elects(t, "the copy on c takes over from a; up to 41 s of writes are lost; the disk of a was set back")
}

func TestSetBackPrimaryKeepsMoreThanMaxLossOfNewWrites(t *testing.T) {
	c := newTrio()
	c.reports["a"].SetBack = &registry.SetBack{Standby: "c", ServedMs: 3_600_000, InUse: true}
	if got := c.step(); !strings.Contains(got, "kept on c") || c.d.Primary != "a" || lineage.HeldSince(c.d).Count != 2 {
		t.Errorf("%s: %v", got, c.d)
	}
}

func TestOnlyAnOperatorGoesOnWithASetBackCopy(t *testing.T) {
	c := newTrio()
	c.has("a", 5, "1.1.5/a/0").SetBack = &registry.SetBack{Standby: "b"}
	c.lost["b"] = Machine{}
	c.elects(t, "go on with the older data: clusterctl volume promote data")
	c.d.AcceptLoss = true
	c.elects(t, "goes on with the older copy on a")
	if lineage.HeldSince(c.d).Compare(c.d.Term) != 0 {
		t.Errorf("it would yield to b after all: %v", c.d)
	}
}

func TestUnreadCopyIsNotTakenForAnOldOne(t *testing.T) {
	c := newTrio()
	c.d.Phase, c.lost["d"] = registry.DatasetPhase_DATASET_RECOVERING, Machine{}
	c.reports["d"] = &registry.DatasetReplica{Complete: true}
	c.elects(t, "d has a copy that it has not read yet")
}

func TestLossIsAnUpperBound(t *testing.T) {
	const fence, waits = 15 * time.Second, "further behind than MaxLoss=20s; wait for a, or accept that "
	lease := Machine{Silent: fence, FencesWithin: fence}
	for _, tt := range []struct {
		name               string
		primary            Machine
		sequence           int
		behindMs           int64
		restarted, overdue bool
		want               string
	}{
		{"a primary that is cut off writes until its fence", lease, 9, 21_500, false, false, "from a; up to 22 s of writes are lost (7 s if a lost its power)."},
		{"the time after the fence does not count", Machine{Silent: time.Hour, FencesWithin: fence}, 9, 3_606_500, false, false, "from a; up to 22 s"},
		{"manual fencing, confirmed late", Machine{Silent: 45 * time.Second, FencesWithin: fence, Unfenced: true}, 9, 51_000, false, false, waits + "up to 52 s of writes are lost (7 s"},
		{"manual fencing, confirmed soon", Machine{Silent: 5 * time.Second, Unfenced: true}, 9, 11_000, false, false, "from a; up to 12 s"},
		{"manual fencing, and a copy of unknown age", Machine{Unfenced: true}, 9, 0, false, false, waits},
		{"its units ran on without clusterd", Machine{Silent: time.Hour, FencesWithin: fence, Unattended: true}, 9, 60_000, false, false, waits + "up to 61 s of writes are lost:"},
		{"a blackout", lease, 9, 600_000, true, false, "from a; up to 601 s"},
		{"the standby was set back", lease, 6, 600_000, true, false, waits + "up to 601 s"},
		{"the holder hung before the standby's restart", lease, 9, 600_000, true, true, "all made after 1970-01-01 00:00:00 UTC: clusterctl volume promote"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newTrio()
			c.lost["a"], c.reports["a"].InSync, c.reports["a"].InSyncFrom = tt.primary, []string{"b"}, "1.1.7.00000000"
			r := c.has("b", tt.sequence, "")
			r.BehindMs, r.Restarted, r.Overdue = tt.behindMs, tt.restarted, tt.overdue
			c.elects(t, tt.want)
		})
	}
}

func TestLossIsNamedIfAFormerPrimarysWritableCopyTakesOver(t *testing.T) {
	c := newTrio()
	c.d.Term, c.lost["a"] = &registry.Term{Epoch: 1, Count: 3}, Machine{}
	c.has("b", 5, "1.1.5/a/0").Live = firstTerm
	c.elects(t, "the copy on b takes over from a; up to 10 s")
}
