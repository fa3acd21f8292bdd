package diagnosis

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/nextstep"
)

// AwaitAdvice waits until status reports a problem with the words, whose next step has the commands.
func AwaitAdvice(c *cluster.Cluster, words, commands string) {
	c.Helper()
	c.Eventually("status says: "+words+"; next: "+commands, 2*time.Minute, func() (string, bool) {
		r := c.Try("status")
		next, _ := nextstep.Of(r.Stdout, words)
		return r.String(), nextstep.Offers(next, commands)
	})
}

// tryAdvice runs the commands that status advises, as printed, and confirms their questions. It
// returns the result of the first that fails, or of the last. fill has pairs of a placeholder and its value.
func tryAdvice(c *cluster.Cluster, words, commands string, fill ...string) (r cluster.Result) {
	c.Helper()
	AwaitAdvice(c, words, commands)
	for _, args := range nextstep.Commands(strings.NewReplacer(fill...).Replace(commands)) {
		if r = c.Try(args...); r.Code != 0 && nextstep.Asks(r.Stderr) {
			r = c.Try(append(args, "--yes")...)
		}
		if r.Code != 0 {
			break
		}
	}
	return r
}

// AdviceEnds checks that the advised commands succeed, and end the problem. It returns the last one's output.
func AdviceEnds(c *cluster.Cluster, words, commands string, fill ...string) string {
	c.Helper()
	r := tryAdvice(c, words, commands, fill...)
	if r.Code != 0 {
		c.Fatalf("%s: %v", commands, r)
	}
	c.Eventually("status no longer says: "+words, 2*time.Minute, func() (string, bool) {
		now := c.Try("status")
		_, lasts := nextstep.Of(now.Stdout, words)
		return now.String(), now.Code == 0 && !lasts
	})
	return r.Stdout + r.Stderr
}

// AdviceShows checks that the advised command names the cause, or the step after it.
func AdviceShows(c *cluster.Cluster, words, commands, want string, fill ...string) {
	c.Helper()
	if r := tryAdvice(c, words, commands, fill...); !strings.Contains(r.Stdout+r.Stderr, want) {
		c.Fatalf("%s: want it to say %q, got %v", commands, want, r)
	}
}
