package cluster

import (
	"flag"
	"runtime"
	"strconv"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/turns"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

var queueAddress = flag.String("turns", "",
	"the queue that this program shares with others, which suite serves; empty: a queue of its own, as long as -parallel")

// serialTurn covers the tests that are not parallel. go test runs them first, while it pauses the
// tests in line. The turn extends that pause to the other programs of the queue.
var serialTurn *turns.Turn

// joinQueue takes the limit of parallel tests over from go test, which then holds no test back. It
// returns when this program may run its serial tests.
func joinQueue() (err error) {
	if *queueAddress == "" {
		places, err := strconv.Atoi(flag.Lookup("test.parallel").Value.String())
		if err != nil {
			return err
		}
		own, err := turns.Serve(turns.Config{Places: places, Cores: runtime.NumCPU(), Programs: 1})
		if err != nil {
			return err
		}
		*queueAddress = own.Address() // it serves until the program ends
	}
	serialTurn, err = turns.Join(*queueAddress, turns.Serial)
	if err != nil {
		return err
	}
	if err := serialTurn.Wait(); err != nil {
		return err
	}
	return flag.Set("test.parallel", "10000")
}

// TakeTurn is t.Parallel for a test that boots a lab of its own. A test whose subtests take turns
// must not hold one itself, and must call t.Parallel: the tests before it in line are paused until then.
func TakeTurn(t *testing.T) {
	needs.Lab(t, Bin)
	awaitTurn(t, turns.Own)
}

// TakeBusyTurn is TakeTurn for a lab whose clients write to replicated volumes all the time, and
// which therefore needs two cores. Such tests come first.
func TakeBusyTurn(t *testing.T) {
	needs.Lab(t, Bin)
	awaitTurn(t, turns.Busy)
}

// RunAlone is for a test with guests: each emulator needs a whole core, or its guest misses timeouts.
// Such a test is not parallel, so it runs while the tests in line are paused.
func RunAlone(t *testing.T) { needs.Lab(t, Bin) }

func awaitTurn(t *testing.T, kind turns.Kind) {
	turn, err := turns.Join(*queueAddress, kind)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(turn.End)
	t.Parallel() // returns when the serial tests are over, and all others stand in line
	serialTurn.End()
	if err := turn.Wait(); err != nil {
		t.Fatal(err)
	}
	t.Log("its turn has come") // the time that go test reports includes the wait
}
