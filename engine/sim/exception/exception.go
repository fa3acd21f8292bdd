package exception

import (
	"sync"
	"testing"
)

// Exception is a case in which an invariant does not hold.
type Exception struct{ name, ends string }

// declared has the table's exceptions, in its order.
var declared []Exception

func declare(name, ends string) Exception {
	e := Exception{name, ends}
	declared = append(declared, e)
	return e
}

// Counter counts the uses of exceptions. Its zero value is ready, and safe for concurrent use.
type Counter struct {
	mu   sync.Mutex
	uses map[Exception]int
}

// Excuses returns applies, and counts a use if that is true. Call it last in a condition, so that
// only the cases count which would otherwise break the invariant.
func (c *Counter) Excuses(e Exception, applies bool) bool {
	if applies {
		c.Use(e)
	}
	return applies
}

// Use counts one use.
func (c *Counter) Use(e Exception) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.uses == nil {
		c.uses = map[Exception]int{}
	}
	c.uses[e]++
}

// Log prints a line for each exception, which the test runner sums. After a failure, it leaves out
// the unused exceptions, which would bury the cause.
func (c *Counter) Log(t *testing.T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range declared {
		if c.uses[e] > 0 || !t.Failed() {
			t.Logf("exception %s: used %d times; ends %s", e.name, c.uses[e], e.ends)
		}
	}
}
