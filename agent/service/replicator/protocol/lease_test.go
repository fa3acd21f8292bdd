package protocol

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

var start = time.Unix(1000, 0)

func TestPromise(t *testing.T) {
	for name, tt := range map[string]struct {
		stored   *registry.Term
		order    *registry.Dataset
		idle     bool
		bindsFor time.Duration
		hears    bool
	}{
		"a grantor promises":        {stored: term(3), order: order(), bindsFor: 8 * time.Second, hears: true},
		"the holder's units rest":   {stored: term(3), order: order(), idle: true, bindsFor: 8 * time.Second},
		"the disk was not read":     {order: order()},
		"the order closes the term": {stored: term(3), order: order(electing)},
		"the disk closes the term":  {stored: term(4), order: order()},
		"it is no grantor":          {stored: term(3), order: order(noGrant)},
		"it has no order":           {stored: term(3)},
	} {
		p := Promise{Stored: tt.stored}
		promised := p.Renew(tt.order, "b", Heartbeat{primaryA, tt.idle}, start)
		if promised != (tt.bindsFor > 0) || p.BindsFor(start) != tt.bindsFor || p.HearsUnits(start) != tt.hears {
			t.Errorf("%s: promised: %t, for %v; hears: %t", name, promised, p.BindsFor(start), p.HearsUnits(start))
		}
	}
}

func TestLease(t *testing.T) {
	lease := Lease{}
	lease.Note("b", time.Second)
	lease.Note("c", 3*time.Second)
	addsD := func(o *registry.Dataset) { o.Grant.Grantors = []string{"b", "d"} }
	for name, tt := range map[string]struct {
		order *registry.Dataset
		want  string // whom the primary asks, and its deadline
	}{
		"the earliest promise counts":    {order(), "[b c] 7s true"},
		"a grantor has never promised":   {order(addsD), "[b] 0s true"},
		"a dropped grantor still counts": {order(dropsB), "[c] 7s true"},
		"an election renews nothing":     {order(electing), "[] 7s true"},
		"there are no grantors":          {order(noGrant), "[] 0s false"},
	} {
		until, has := lease.Deadline(tt.order)
		if got := fmt.Sprint(GrantorsToAsk(tt.order), until, has); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

// grantor is the model of a standby's service.
type grantor struct {
	disk    Replica
	order   *registry.Dataset
	promise Promise
	started time.Time

	// Messages on their way, each with the time at which its heartbeat was sent.
	heartbeats, answers []time.Duration
}

// carryOut stores the order's term. It says whether the grantor's report lets the leader promote a copy.
func (g *grantor) carryOut(now time.Time) bool {
	role := g.disk.RoleIn(g.order)
	if role != Refuse {
		g.disk.Term = NextState(&registry.DatasetReplica{Term: g.disk.Term}, g.order, g.disk.Machine).Term
	}
	g.promise.Stored = g.disk.Term
	g.promise.Inherit(g.order, g.disk, g.started)
	return role == CloseTerm && g.promise.BindsFor(now) == 0
}

// recent picks one of the last messages, so that messages get lost, repeated and reordered.
func recent[T any](random *rand.Rand, messages []T) T {
	return messages[max(0, len(messages)-1-random.IntN(3))]
}

// The primary never learns of the election. Grantors restart, and get old orders again.
func TestPrimaryIsFrozenOnceAGrantorReportsNoPromise(t *testing.T) {
	endedLeases := 0
	for seed := range uint64(400) {
		random := rand.New(rand.NewPCG(seed, 0))
		held := order()
		var grantors []*grantor
		for _, id := range GrantorsToAsk(held) {
			grantors = append(grantors, &grantor{
				disk: Replica{Machine: id, Newest: snapshot(3, 1)}, order: held, started: start,
				heartbeats: []time.Duration{0}, answers: []time.Duration{0},
			})
		}
		lease := Lease{}
		var clock, promotedAt time.Duration
		for range 600 {
			clock += time.Duration(random.IntN(200)) * time.Millisecond
			now := start.Add(clock)
			g := grantors[random.IntN(len(grantors))]
			switch n := random.IntN(100); {
			case n < 25:
				g.heartbeats = append(g.heartbeats, clock)
			case n < 50:
				if g.promise.Renew(g.order, g.disk.Machine, Heartbeat{Sender: primaryA}, now) {
					g.answers = append(g.answers, recent(random, g.heartbeats))
				}
			case n < 75:
				lease.Note(g.disk.Machine, recent(random, g.answers))
			case n < 97:
				if g.carryOut(now) && promotedAt == 0 {
					promotedAt = clock
				}
			case n < 98:
				g.promise = Promise{}
				g.started = now
			case n < 99:
				g.order = order(electing)
			default:
				g.order = held
			}
			until, _ := lease.Deadline(held)
			if frozenAt := until + registry.FreezeMargin; promotedAt != 0 && frozenAt > promotedAt {
				t.Fatalf("seed %d: a copy is promoted at %v, and the holder runs until %v", seed, promotedAt, frozenAt)
			}
		}
		if until, _ := lease.Deadline(held); promotedAt != 0 && until > registry.PromiseLasts {
			endedLeases++
		}
	}
	if endedLeases < 100 {
		t.Errorf("only %d seeds have ended a lease that was renewed", endedLeases)
	}
}
