package functional

import (
	"flag"
	"strconv"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/functional/needs"
)

// queue lets as many tests run at once as -parallel says, and those with a lab of their own
// before those that borrow one. go test alone would mix the two, and the borrowed labs would
// stand idle meanwhile. An idle lab takes a tenth of a core: a dozen labs leave two cores so little
// for work that all tests take longer, and machines miss their leases.
type queue struct {
	mu            sync.Mutex
	free          int
	own, borrowed []chan struct{}
}

var turns queue

// open takes the limit over from go test, which then holds no test back.
func (q *queue) open() (err error) {
	if q.free, err = strconv.Atoi(flag.Lookup("test.parallel").Value.String()); err != nil {
		return err
	}
	return flag.Set("test.parallel", "10000")
}

// takeTurn is t.Parallel for a test that boots a lab of its own. A test whose subtests take turns
// must not hold one itself, and must call t.Parallel: the tests before it in line are paused until then.
func takeTurn(t *testing.T) { turns.wait(t, &turns.own) }

// runAlone is for a test with guests: each emulator needs a whole core, or its guest misses timeouts.
// Such a test is not parallel, so go test runs it while the tests in line are paused.
func runAlone(t *testing.T) { needs.Lab(t, bin) }

func (q *queue) wait(t *testing.T, line *[]chan struct{}) {
	needs.Lab(t, bin)
	turn := make(chan struct{})
	q.mu.Lock()
	*line = append(*line, turn)
	q.mu.Unlock()
	t.Parallel() // returns when all tests stand in line
	q.admit(0)
	<-turn
	t.Log("its turn has come") // the time that go test reports includes the wait
	t.Cleanup(func() { q.admit(1) })
}

func (q *queue) admit(ended int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.free += ended
	for _, line := range []*[]chan struct{}{&q.own, &q.borrowed} {
		for ; q.free > 0 && len(*line) > 0; q.free-- {
			close((*line)[0])
			*line = (*line)[1:]
		}
	}
}
