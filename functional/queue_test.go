package functional

import (
	"flag"
	"runtime"
	"strconv"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// queue lets as many tests run at once as -parallel says, and those with a lab of their own
// before those that borrow one. go test alone would mix the two, and the borrowed labs would
// stand idle meanwhile. An idle lab takes a tenth of a core: a dozen labs leave two cores so little
// for work that all tests take longer, and machines miss their leases.
type queue struct {
	mu                  sync.Mutex
	free                int // places
	busy, own, borrowed line
}

// line has the waiting tests of one kind.
type line struct {
	places  int // that each of its tests takes
	waiting []chan struct{}
}

// busyCores is what a lab needs if clients write to its replicated volumes all the time. With less,
// a confirmation takes seconds, and the test judges the host instead of the cluster.
const busyCores = 2

var turns queue

// open takes the limit over from go test, which then holds no test back.
func (q *queue) open() error {
	size, err := strconv.Atoi(flag.Lookup("test.parallel").Value.String())
	if err != nil {
		return err
	}
	q.free = size
	q.busy.places = min(max(size*busyCores/runtime.NumCPU(), 1), size)
	q.own.places = 1
	q.borrowed.places = 1
	return flag.Set("test.parallel", "10000")
}

// takeTurn is t.Parallel for a test that boots a lab of its own. A test whose subtests take turns
// must not hold one itself, and must call t.Parallel: the tests before it in line are paused until then.
func takeTurn(t *testing.T) { turns.wait(t, &turns.own) }

// takeBusyTurn is takeTurn for a lab that needs busyCores. Such tests come first.
func takeBusyTurn(t *testing.T) { turns.wait(t, &turns.busy) }

// runAlone is for a test with guests: each emulator needs a whole core, or its guest misses timeouts.
// Such a test is not parallel, so go test runs it while the tests in line are paused.
func runAlone(t *testing.T) { needs.Lab(t, bin) }

func (q *queue) wait(t *testing.T, l *line) {
	needs.Lab(t, bin)
	turn := make(chan struct{})
	q.mu.Lock()
	l.waiting = append(l.waiting, turn)
	q.mu.Unlock()
	t.Parallel() // returns when all tests stand in line
	q.admit(0)
	<-turn
	t.Log("its turn has come") // the time that go test reports includes the wait
	t.Cleanup(func() { q.admit(l.places) })
}

func (q *queue) admit(freed int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.free += freed
	for _, l := range []*line{&q.busy, &q.own, &q.borrowed} {
		for ; q.free >= l.places && len(l.waiting) > 0; q.free -= l.places {
			close(l.waiting[0])
			l.waiting = l.waiting[1:]
		}
	}
}
