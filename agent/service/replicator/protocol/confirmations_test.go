package protocol

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// scriptedPrimary has one request, and gets each order at once.
type scriptedPrimary struct {
	Confirmations
	machine Primary
	order   *registry.Dataset
	request Request
	round   Round
}

func (h *scriptedPrimary) do(t *testing.T, step string) {
	switch verb, standby, _ := strings.Cut(step, " "); verb {
	case "ask":
		h.request, _ = h.Begin(stretch)
	case "begin":
		h.round = h.NextRound(standby)
	case "end":
		h.Acknowledge(h.round)
	case "round":
		h.Acknowledge(h.NextRound(standby))
	case "forget":
		h.ForgetRounds()
	case "excuse":
		h.Excuse(standby)
	case "quick":
		h.ConsiderReturn(standby, 13*time.Second, nil)
	case "slow":
		h.ConsiderReturn(standby, 14*time.Second, nil)
	case "always":
		h.order.ConfirmsAlways = true
	case "give-up":
		for _, id := range h.Overdue(h.request, time.Minute, nil) {
			h.Excuse(id)
		}
	case "record":
		h.order.Confirming = h.Proposal()
	case "reboot":
		h.machine.Boot = "second boot"
	case "elect":
		h.machine.Serves = false
	case "next-stretch":
		h.order.Stretch++
	case "move":
		handingOver(h.order)
	case "units-leave":
		h.machine.InUse = false
	case "stay":
		h.order.Phase = registry.DatasetPhase_DATASET_SERVING
	default:
		t.Fatalf("unknown step %q", step)
	}
	h.Follow(h.order, h.machine, start)
}

func TestConfirmations(t *testing.T) {
	const alone = "excuse b; excuse c; record; "
	for name, tt := range map[string]struct{ steps, want string }{
		"all standbys have the writes":    {"ask; round b; round c", "replicated [b c]"},
		"one standby is not enough":       {"ask; round b", "waiting [b c]"},
		"a round has begun too early":     {"ask; begin b; ask; end; round c", "waiting [b c]"},
		"rounds have begun anew":          {"ask; round b; forget; round c", "waiting [b c]"},
		"an excuse is not recorded":       {"ask; round c; excuse b", "waiting [c]"},
		"an excuse is recorded":           {"ask; round c; excuse b; record", "replicated [c]"},
		"no standby is left":              {alone + "ask", "alone []"},
		"a slow standby stays out":        {alone + "slow b; ask", "alone []"},
		"a quick standby is awaited":      {alone + "quick b; ask", "waiting []"},
		"its next round lists it":         {alone + "ask; quick b; round b", "replicated [b]"},
		"an earlier round does not":       {"ask; begin b; " + alone + "quick b; end", "replicated []"},
		"a periodic round covers nothing": {alone + "ask; round b; quick b", "waiting []"},
		"the primary has rebooted":        {"reboot; ask; round b; round c", "not serving []"},
		"an election begins":              {"ask; round b; round c; elect", "not serving []"},
		"the stretch ends":                {"ask; round b; round c; next-stretch", "lost [b c]"},
		"units have yet to move":          {alone + "move; ask", "alone []"},
		"a successor can't be excused":    {alone + "move; units-leave; ask; excuse b; record", "waiting []"},
		"the successor answers":           {alone + "move; units-leave; ask; round b", "replicated []"},
		"the move is given up":            {alone + "move; units-leave; ask; stay", "alone []"},
		"always keeps its last standbys":  {"always; ask; give-up; record", "waiting [b c]"},
		"always needs only one of two":    {"always; ask; round c; give-up; record", "replicated [c]"},
		"always is never alone":           {alone + "always; ask", "waiting []"},
		"always needs a recorded standby": {alone + "always; ask; slow b; round b", "waiting [b]"},
		"always takes a slow standby":     {alone + "always; ask; slow b; round b; record", "replicated [b]"},
	} {
		h := scriptedPrimary{order: order(), machine: Primary{Serves: true, Boot: boot, InUse: true}}
		h.Follow(h.order, h.machine, start)
		for step := range strings.SplitSeq("record; "+tt.steps, "; ") {
			h.do(t, step)
		}
		if got := fmt.Sprint(h.Judge(h.request), " ", h.Proposal().GetStandbys()); got != tt.want {
			t.Errorf("%s: the verdict and the proposal are %q, want %q", name, got, tt.want)
		}
	}
}

func TestOverdue(t *testing.T) {
	var c Confirmations
	c.Follow(order(), Primary{Serves: true, Boot: boot}, start)
	request, _ := c.Begin(stretch)
	c.Acknowledge(c.NextRound("c"))
	for name, tt := range map[string]struct {
		b      Progress
		waited time.Duration
		want   []string
	}{
		"no limit is reached": {Progress{FailsFor: 2 * time.Second, SilentFor: 2 * time.Second}, 26 * time.Second, nil},
		"b fails":             {Progress{FailsFor: 3 * time.Second}, 0, []string{"b"}},
		"b is silent":         {Progress{SilentFor: 3 * time.Second}, 0, []string{"b"}},
		"b is slow":           {Progress{}, 27 * time.Second, []string{"b"}},
	} {
		got := slices.Compact(c.Overdue(request, tt.waited, map[string]Progress{"b": tt.b}))
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

// cluster is a model around one primary's decisions. Writes are numbered, and data is known by its last write.
type cluster struct {
	random  *rand.Rand
	now     time.Time
	service service
	records []*registry.Dataset // the primary has read the first, and the registry has the last
	reports []*registry.Confirming

	written, confirmed int
	onPrimary          int            // the last write that was made at this primary
	onStandby          map[string]int // durably
	promoted           string         // a standby that has closed the term, and takes the writes now
}

// service is the state that a restart of the primary's service loses.
type service struct {
	Confirmations
	requests map[Request]int // with the last write before each
	rounds   map[string]roundUnderWay
}

type roundUnderWay struct {
	Round
	data int
}

func (c *cluster) record() *registry.Dataset { return c.records[len(c.records)-1] }

func (c *cluster) follow() { c.service.Follow(c.records[0], Primary{Serves: true, Boot: boot}, c.now) }

func (c *cluster) restart() {
	c.service = service{requests: map[Request]int{}, rounds: map[string]roundUnderWay{}}
	c.follow()
}

func (c *cluster) write() {
	c.written++
	if c.promoted == "" {
		c.onPrimary = c.written
	}
	request, _ := c.service.Begin(stretch)
	c.service.requests[request] = c.written
}

// advanceRound begins a round, or ends the round under way. Only an owed round has buffered writes.
func (c *cluster) advanceRound(id string) {
	s := &c.service
	round, isUnderWay := s.rounds[id]
	delete(s.rounds, id)
	switch {
	case !isUnderWay:
		round = roundUnderWay{s.NextRound(id), c.onStandby[id]}
		if round.Owed {
			round.data = c.onPrimary
		}
		s.rounds[id] = round
	case id != c.promoted && c.random.IntN(4) > 0:
		c.onStandby[id] = round.data
		s.Acknowledge(round.Round)
		s.ConsiderReturn(id, time.Duration(c.random.IntN(40))*time.Second, nil)
	}
}

// lead is the leader. It records a proposal, and begins a hand-over if moves is true.
func (c *cluster) lead(moves bool) {
	next := order()
	next.Confirming = c.record().Confirming
	if report := recent(c.random, c.reports); report.GetNumber() > next.Confirming.Number {
		next.Confirming = report
	}
	if moves || c.record().Successor != "" {
		handingOver(next)
	}
	c.records = append(c.records, next)
}

func (c *cluster) step() {
	c.now = c.now.Add(time.Second)
	id := c.record().Standbys[c.random.IntN(2)]
	switch n := c.random.IntN(100); {
	case n < 15:
		c.write()
	case n < 45:
		c.advanceRound(id)
	case n < 55:
		c.service.Excuse(id)
	case n < 70:
		c.reports = append(c.reports, c.service.Proposal())
	case n < 85:
		c.records = c.records[c.random.IntN(len(c.records)):]
		c.follow()
	case n < 87:
		c.restart()
	case c.promoted != "": // the primary never learns of the next term
	case n < 99:
		c.lead(c.random.IntN(30) == 0)
	case id == c.records[0].Successor, slices.Contains(c.record().Confirming.Standbys, id):
		c.promoted = id
	}
}

// Rounds fail, reports and orders are late, the service restarts, and the primary is replaced.
func TestNoConfirmedWriteCanBeLost(t *testing.T) {
	verdicts := map[Verdict]int{}
	for seed := range uint64(400) {
		c := cluster{
			random: rand.New(rand.NewPCG(seed, 0)), now: start, onStandby: map[string]int{},
			records: []*registry.Dataset{order()}, reports: []*registry.Confirming{nil},
		}
		c.restart()
		for range 300 {
			c.step()
			for request, write := range c.service.requests {
				if verdict := c.service.Judge(request); verdict == Replicated || verdict == Alone {
					verdicts[verdict]++
					c.confirmed = max(c.confirmed, write)
					delete(c.service.requests, request)
				}
			}
			if c.confirmed > c.onPrimary {
				t.Fatalf("seed %d: the former holder confirms write %d, which %s took", seed, c.confirmed, c.promoted)
			}
			for _, id := range c.record().Confirming.Standbys {
				if c.onStandby[id] < c.confirmed {
					t.Fatalf("seed %d: %s is listed with write %d of %d", seed, id, c.onStandby[id], c.confirmed)
				}
			}
		}
	}
	if min(verdicts[Replicated], verdicts[Alone]) < 100 {
		t.Errorf("too few writes were confirmed: %v", verdicts)
	}
}
