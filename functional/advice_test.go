package functional

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/nextstep"
)

// awaitAdvice waits until status reports a problem with the words, whose next step has the commands.
func (c *cluster) awaitAdvice(words, commands string) {
	c.Helper()
	c.eventually("status says: "+words+"; next: "+commands, 2*time.Minute, func() (string, bool) {
		r := c.try("status")
		next, _ := nextstep.Of(r.stdout, words)
		return r.String(), nextstep.Offers(next, commands)
	})
}

// tryAdvice runs the commands that status advises, as printed, and confirms their questions. It
// returns the result of the first that fails, or of the last. fill has pairs of a placeholder and its value.
func (c *cluster) tryAdvice(words, commands string, fill ...string) (r result) {
	c.Helper()
	c.awaitAdvice(words, commands)
	for _, args := range nextstep.Commands(strings.NewReplacer(fill...).Replace(commands)) {
		if r = c.try(args...); r.code != 0 && nextstep.Asks(r.stderr) {
			r = c.try(append(args, "--yes")...)
		}
		if r.code != 0 {
			break
		}
	}
	return r
}

// adviceEnds checks that the advised commands succeed, and end the problem. It returns the last one's output.
func (c *cluster) adviceEnds(words, commands string, fill ...string) string {
	c.Helper()
	r := c.tryAdvice(words, commands, fill...)
	if r.code != 0 {
		c.Fatalf("%s: %v", commands, r)
	}
	c.eventually("status no longer says: "+words, 2*time.Minute, func() (string, bool) {
		now := c.try("status")
		_, lasts := nextstep.Of(now.stdout, words)
		return now.String(), now.code == 0 && !lasts
	})
	return r.stdout + r.stderr
}

// adviceShows checks that the advised command names the cause, or the step after it.
func (c *cluster) adviceShows(words, commands, want string, fill ...string) {
	c.Helper()
	if r := c.tryAdvice(words, commands, fill...); !strings.Contains(r.stdout+r.stderr, want) {
		c.Fatalf("%s: want it to say %q, got %v", commands, want, r)
	}
}
