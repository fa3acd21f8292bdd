package sim

import (
	"cmp"
	"container/heap"
	"context"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

// world is a cluster from one seed. Except for what mu guards, only the goroutine that
// calls run touches it.
type world struct {
	*exception.Counter

	seed       uint64
	store      *mem.Store
	restores   int                // of the registry, from a backup
	unfollow   context.CancelFunc // ends what follows the store
	leases     registry.LeaseID   // how many were made
	loud       bool               // the story is wanted
	story      strings.Builder
	wrong      []string // what broke a rule
	began      time.Time
	trouble    trouble
	leaderless bool // the registry has no leader
	full       bool // the registry is full
	lying      bool // gossip is wrong
	idle       bool // units write only as they start and end
	lossy      bool // calls were lost at some time
	queue      queue
	count      int
	steps      int
	endless    bool          // it has taken more steps than any cluster does
	news       chan struct{} // something waits for the simulation

	root        string // a directory for this world's files
	book        book
	years       *years // nil: machines don't change
	storage     *storageStory
	hasData     bool                    // machines have volumes
	floats      bool                    // machines can have floating addresses and stand-ins
	gapless     bool                    // no unit may be without an active copy
	healthy     map[unit.Name]time.Time // when instances last were; nil: there are none
	shop        *shop                   // nil: there are no releases
	project     *project                // nil: there are no compose services
	lans        *lans                   // nil: there are no overlay networks
	ledgers     map[string]*ledger      // by kind; nil: no volume is replicated
	replicators *hostsim.Network        // between the machines' pools
	texts       *status.Files           // a cache for operations
	jobBegan    func()                  // is called when a job begins; nil: nothing is
	machines    []*machine
	dead        *machine // it doesn't come back; nil: all do

	hasConfirmedDeath bool // an operator has run confirm-dead

	told     int                        // how much of past the rules have seen
	names    []unit.Name                // of units that there are, or were
	latest   map[string]registry.Record // the registry, as it is
	unstuck  time.Time                  // when the last systemd has done what waited for it during the faults
	racesEnd time.Time                  // until when operators race with engines; see overtake
	changed  time.Time                  // when it last changed

	// history is what has changed up to when the simulation last looked.
	history []registry.Changes

	replicas    []unit.Name // one of them must be active at every moment
	singles     []unit.Name // none of them may run on two machines
	memoryBytes uint64      // of each machine; 0: not known

	isPair         bool // there are two machines, of which the first is the only control machine
	hasTwoReleases bool // machines are upgraded and downgraded

	peerFaults atomic.Pointer[peerFaults]

	mu        sync.Mutex
	asked     []*question
	past      []registry.Changes // all that ever changed in the registry
	ties      []*watch           // sorted
	begun     []*watch           // not among them yet
	compacted registry.Revision
	logged    []string   // lines of logs since the simulation last looked
	ended     []*machine // whose clusterd was to end, and has
	fatal     []string   // programs that ended by themselves
	rumours   map[rumour]engine.Liveness
	unheard   map[rumour]time.Time // when the latest silence that gossip noticed began
	parted    map[rumour]time.Time // since when the two really don't hear each other
}

// event is something that will happen.
type event struct {
	at    time.Time
	count int
	do    func()
}

type queue []event

func (q queue) Len() int { return len(q) }
func (q queue) Less(i, j int) bool {
	return cmp.Or(q[i].at.Compare(q[j].at), cmp.Compare(q[i].count, q[j].count)) < 0
}
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(e any)   { *q = append(*q, e.(event)) }
func (q *queue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

// after schedules something to happen after a while.
func (w *world) after(d time.Duration, do func()) {
	w.count++
	heap.Push(&w.queue, event{time.Now().Add(d), w.count, do})
}

// dice are the random numbers for something at this moment. They don't depend on what
// else happens at the same moment, because programs do that in any order.
type dice struct{ *rand.Rand }

func (w *world) dice(of string) dice {
	h := fnv.New64a()
	h.Write([]byte(of))
	return dice{rand.New(rand.NewPCG(w.seed^h.Sum64(), uint64(time.Since(w.began))))}
}

func (d dice) upTo(most time.Duration) time.Duration { return time.Duration(d.Int64N(int64(most))) }

// sometimes says yes once in n times; never if n is 0.
func (d dice) sometimes(n int) bool { return n > 0 && d.IntN(n) == 0 }

func pick[T any](d dice, from ...T) T { return from[d.IntN(len(from))] }

func (w *world) say(format string, args ...any) {
	if w.loud {
		fmt.Fprintf(&w.story, "%8.3fs  %s\n", time.Since(w.began).Seconds(), fmt.Sprintf(format, args...))
	}
}

// note logs details that only matter when looking for why one seed gives two different
// stories.
func (w *world) note(format string, args ...any) {
	if w.loud && *tellsCalls {
		w.say(format, args...)
	}
}

// broken says that a rule was broken.
func (w *world) broken(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.wrong = append(w.wrong, text)
	w.say("WRONG: %s", text)
}

// stepsMax is many times what a cluster takes.
const stepsMax = 100_000

// run lets d go by.
func (w *world) run(d time.Duration) {
	end := time.Now().Add(d)
	timer := time.NewTimer(d)
	defer timer.Stop()
	for !w.endless {
		if w.ledgers != nil {
			w.publishFaults()
		}
		synctest.Wait()
		w.takeUp()
		w.checkReplicas()
		w.checkSingles()
		if w.project != nil && w.project.observe != nil {
			w.project.observe()
		}
		if w.steps++; w.steps > stepsMax {
			w.endless = true
			w.broken("it never comes to rest: %d steps in %v", w.steps, time.Since(w.began))
		}
		now := time.Now()
		next := end
		if len(w.queue) > 0 && w.queue[0].at.Before(end) {
			next = w.queue[0].at
			if !next.After(now) {
				heap.Pop(&w.queue).(event).do()
				continue
			}
		}
		if !next.After(now) {
			return
		}
		timer.Reset(next.Sub(now))
		select {
		case <-timer.C:
		case <-w.news:
		}
	}
}

// takeUp looks at what has happened by itself since it was last called.
func (w *world) takeUp() {
	w.mu.Lock()
	asked, past, logged, ended, fatal := w.asked, w.past, w.logged, w.ended, w.fatal
	w.asked, w.logged, w.ended, w.fatal = nil, nil, nil, nil
	w.ties = slices.DeleteFunc(w.ties, func(t *watch) bool { return t.over })
	if len(w.begun) > 0 {
		w.ties, w.begun = append(w.ties, w.begun...), nil
		slices.SortFunc(w.ties, func(a, b *watch) int {
			return cmp.Or(cmp.Compare(a.who, b.who), cmp.Compare(a.span.From, b.span.From), cmp.Compare(a.number, b.number))
		})
	}
	ties := w.ties
	w.mu.Unlock()
	w.history = past
	slices.SortFunc(asked, func(a, b *question) int {
		return cmp.Or(cmp.Compare(a.who, b.who), cmp.Compare(a.text, b.text))
	})
	slices.Sort(logged) // those of one moment
	for _, line := range logged {
		w.say("%s", line)
	}
	for _, text := range fatal {
		w.broken("%s", text)
	}
	slices.SortFunc(ended, func(a, b *machine) int { return cmp.Compare(a.id, b.id) })
	for _, m := range ended {
		m.hasEnded()
	}
	for _, q := range asked {
		w.note("%s asks: %s", q.who, q.text)
		q.fate(q)
	}
	for ; w.told < len(past); w.told++ {
		w.changed = time.Now()
		w.check(past[w.told])
	}
	for _, t := range ties {
		t.plan()
	}
}

func (w *world) wake() {
	select {
	case w.news <- struct{}{}:
	default:
	}
}

// question is something that a program waits for.
type question struct {
	who, text string
	fate      func(*question) // decides what becomes of it
	do        func()
	answered  chan error // nil: it was done
}

// ask asks the simulation to do something, and waits until it says that it is done.
func (w *world) ask(ctx context.Context, q *question) error {
	if err := ctx.Err(); err != nil { // whether a program that ends gets this far is up to the scheduler
		return err
	}
	q.answered = make(chan error, 1)
	w.post(q)
	select {
	case err := <-q.answered:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// post is ask without the wait.
func (w *world) post(q *question) {
	w.mu.Lock()
	w.asked = append(w.asked, q)
	w.mu.Unlock()
	w.wake()
}

// begin makes this store the registry from now on, and notes all changes in it.
func (w *world) begin(store *mem.Store, after registry.Revision) {
	ctx, cancel := context.WithCancel(context.Background())
	w.store, w.unfollow = store, cancel
	go func() {
		for c := range store.Watch(ctx, registry.Everything(), after) {
			if c.Err != nil {
				return
			}
			w.mu.Lock()
			w.past = append(w.past, c)
			w.mu.Unlock()
			w.wake()
		}
	}()
}

// compact forgets all that has changed up to now.
func (w *world) compact() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.past) > 0 {
		w.compacted = w.past[len(w.past)-1].Revision
		w.store.Compact(w.compacted)
	}
}
