package protocol

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

const (
	// silentTimeout is how long requests wait for a standby that fails, or doesn't answer.
	silentTimeout = 3 * time.Second
	// slowTimeout is how long an answer waits for a standby that takes data, or for the primary's own
	// errors to end. The rest of the ingress's 30 s is for the registry to record the shorter list.
	slowTimeout = 27 * time.Second
	// keepsUp is the longest round after which requests begin to wait for a standby again.
	keepsUp = slowTimeout / 2
)

// Confirmations is a primary's record of the ingress's requests to make all writes until then durable.
//
// Requests are numbered as they arrive. A round notes the latest number when it begins, and its
// success covers the requests up to that number. A request is confirmed once it is covered on every
// awaited standby. The zero value confirms nothing.
type Confirmations struct {
	ordered uint64 // the stretch of the last order
	stretch uint64 // the stretch that is served, and that roster is of; 0: none
	roster  Roster
	asked   uint64            // the number of the latest request
	covered map[string]uint64 // by standby: the latest request whose writes it has
	// successor may have become the primary without this machine's knowledge; empty: no standby may.
	successor string
	always    bool     // a request needs a standby that may be promoted
	recorded  []string // the confirming list of the last order
	unproven  bool     // the primary has not been compared with a standby since its reboot
	unjoined  bool     // a volume of the application is outside the dataset, so no round has all writes
}

// Primary is the condition of a machine that has carried out an order.
type Primary struct {
	Serves bool   // the machine is the primary, and its volumes are writable
	Boot   string // the machine's boot ID
	InUse  bool   // a unit on the machine may write to the volumes
}

// Follow is due after each order. A reboot loses buffered writes, so a primary serves only a stretch
// that the leader has recorded for its present boot.
func (c *Confirmations) Follow(order *registry.Dataset, h Primary, now time.Time) {
	c.ordered = order.GetStretch()
	c.always = order.GetConfirmsAlways()
	c.recorded = order.GetConfirming().GetStandbys()
	c.unproven = len(order.GetWitnesses()) > 0
	c.unjoined = len(order.GetUnjoined()) > 0
	c.successor = ""
	if order.GetPhase() == registry.DatasetPhase_DATASET_HANDING_OVER && !h.InUse {
		c.successor = order.Successor
	}
	switch {
	case !h.Serves || order.Stretch == 0 || order.StretchBoot != h.Boot:
		c.stretch = 0
		c.roster = Roster{}
	case c.stretch != order.Stretch:
		c.stretch = order.Stretch
		c.roster = NewRoster(order.Standbys, order.Confirming, now)
	default:
		c.roster.Follow(order.Standbys, order.Confirming)
	}
}

// Request asks to confirm the writes that were made in a stretch, up to the request's arrival.
type Request struct {
	Stretch uint64
	Number  uint64
}

// Begin numbers a request that has just arrived. It returns false if the stretch is not served;
// [Confirmations.Judge] then gives the reason.
func (c *Confirmations) Begin(stretch uint64) (Request, bool) {
	if !c.serves(stretch) {
		return Request{Stretch: stretch}, false
	}
	c.asked++
	return Request{Stretch: stretch, Number: c.asked}, true
}

func (c *Confirmations) serves(stretch uint64) bool { return stretch != 0 && c.stretch == stretch }

// Verdict is the state of a request.
type Verdict string

const (
	Waiting    Verdict = "waiting"     // an awaited standby lacks the writes, or confirm=always has no standby
	Replicated Verdict = "replicated"  // the writes are durable on the primary and on all awaited standbys
	Alone      Verdict = "alone"       // no standby is awaited; the primary must flush, and then have a lease
	Lost       Verdict = "lost"        // the stretch has ended, so the writes may be gone
	NotServing Verdict = "not serving" // another machine may confirm the writes, or this machine later
)

// Judge returns the state of a request. Every verdict but [Waiting] ends the request.
func (c *Confirmations) Judge(r Request) Verdict {
	switch {
	case c.ordered > r.Stretch:
		return Lost
	case !c.serves(r.Stretch):
		return NotServing
	case c.unjoined: // the caller asks again, and so gets a round from after the join
		return NotServing
	case len(c.lacking(r)) > 0:
		return Waiting
	case c.always && len(c.promotable()) == 0:
		return Waiting
	case len(c.Awaited()) == 0:
		return Alone
	}
	return Replicated
}

// Awaited returns the standbys that requests wait for, in a new slice. A standby may be there twice.
//
// Once the units have left for a hand-over, the successor is awaited even if it is not listed. The
// stretch and this machine's lease outlast the hand-over, so only the successor's answer shows that
// a request is not about a write at the successor.
func (c *Confirmations) Awaited() []string {
	awaited := c.roster.Awaited()
	if c.stretch != 0 && c.successor != "" {
		awaited = append(awaited, c.successor)
	}
	return awaited
}

func (c *Confirmations) lacking(r Request) []string {
	return slices.DeleteFunc(c.Awaited(), func(id string) bool { return c.covered[id] >= r.Number })
}

// Round is one attempt to bring a standby up to date.
type Round struct {
	// Owed says that a request needs the round. It must then include buffered writes, and must reach
	// the standby even if nothing has changed, to show that the standby has not closed the term.
	Owed    bool
	standby string
	covers  uint64
}

// NextRound is due before a round looks at the data. Later requests may be about later writes, and
// need another round.
func (c *Confirmations) NextRound(standby string) Round {
	owed := c.covered[standby] < c.asked && slices.Contains(c.Awaited(), standby)
	return Round{Owed: owed, standby: standby, covers: c.asked}
}

// Acknowledge notes that a standby has made a round durable. It says whether the proposal has changed.
func (c *Confirmations) Acknowledge(r Round) bool {
	if !r.Owed { // the round may have left buffered writes out
		return false
	}
	if c.covered == nil {
		c.covered = map[string]uint64{}
	}
	c.covered[r.standby] = max(c.covered[r.standby], r.covers)
	return c.roster.Reached(r.standby, c.covered[r.standby])
}

// ForgetRounds is due when rounds begin anew; see [RoundsGoOn]. A standby may have dropped its copy.
func (c *Confirmations) ForgetRounds() { c.covered = nil }

// Overdue returns the standbys for which a request has waited long enough. With confirm=always there
// is none until a listed standby has the request's writes, so the list never loses its last standby.
func (c *Confirmations) Overdue(r Request, waited time.Duration, standbys map[string]Progress) []string {
	hasWrites := func(id string) bool { return c.covered[id] >= r.Number }
	if c.always && !slices.ContainsFunc(c.roster.listed, hasWrites) {
		return nil
	}
	return slices.DeleteFunc(c.lacking(r), func(id string) bool {
		return !standbys[id].IsFailing() && waited < slowTimeout
	})
}

// Excuse proposes to go on without a standby, and says whether that is news. See [Roster.Excuse].
func (c *Confirmations) Excuse(standby string) bool { return c.roster.Excuse(standby) }

// ConsiderReturn is due after each good round. If an unlisted standby keeps up, requests wait for
// it again, and the result is true. The primary then makes a request of its own, whose round brings
// the standby all writes that were confirmed without it. While confirm=always has no other
// standby, a slow one is better than none.
func (c *Confirmations) ConsiderReturn(standby string, took time.Duration, standbys map[string]Progress) bool {
	isNeeded := c.always && len(c.working(standbys)) == 0
	if c.stretch == 0 || took >= keepsUp && !isNeeded {
		return false
	}
	returns := c.roster.Await(standby, c.asked+1)
	if returns {
		c.asked++
	}
	return returns
}

// Proposal returns the confirming list for the primary's report; nil: no stretch is served.
func (c *Confirmations) Proposal() *registry.Confirming {
	if c.stretch == 0 {
		return nil
	}
	return c.roster.Proposal()
}
