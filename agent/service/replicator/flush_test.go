package replicator

import (
	"errors"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestRenamedFileSurvivesAFailover(t *testing.T) {
	withRig(t, func(r *rig) {
		r.replicate("one")
		r.a.PowerCut() // the mount option ends with the mount
		r.a.start()
		r.replicate("two")
		must(r.T, r.a.Replace(r.a.file("data"), "three"))
		r.until("the next snapshot arrives", func() bool { return r.b.newest("data", "data") != "two" })
		r.a.PowerCut()
		r.elect(r.b)
		if got := r.b.read("data"); got != "three" {
			r.Errorf("the new holder has %q", got)
		}
	})
}

func TestPrimaryReportsAPoolThatDoesNotFlush(t *testing.T) {
	withRig(t, func(r *rig) {
		r.a.Inject(func(operation, _ string) error {
			return map[string]error{"FlushOnCommit": errors.New("refused")}[operation]
		})
		r.replicate("one")
		r.await(r.a, "it says so", func(c *registry.DatasetReplica) bool { return c.FlushProblem == "refused" })
		r.a.Inject(nil)
		r.await(r.a, "the problem ends", func(c *registry.DatasetReplica) bool { return c.FlushProblem == "" })
	})
}
