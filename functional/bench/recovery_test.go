package bench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
)

// BenchmarkNextDecision is for how long nothing is placed when the leading engine dies: from
// its death until a unit started then is active. Its machine is cut off, so that it can't
// come back and lead again. For comparison, the same is measured while all is well.
func BenchmarkNextDecision(b *testing.B) {
	c := benchCluster(b)
	const rounds = 4
	var lost, well []time.Duration
	for i := range rounds {
		next := fmt.Sprintf("next-%d.service", i)
		c.Ctl("submit", c.File(next, cluster.Sleeper("")))
		well = append(well, timed(c, "start", c.File(fmt.Sprintf("well-%d.service", i), cluster.Sleeper(""))))
		leader, other := controlplane.EngineLeader(c), "m1"
		if leader == other {
			other = "m2"
		}
		begun := time.Now()
		if err := c.Lab.Partition(leader); err != nil {
			b.Fatal(err)
		}
		c.Eventually("another engine places a unit", time.Minute, func() (string, bool) {
			said, code := c.On(other, "clusterctl", "start", next)
			return said, code == 0
		})
		lost = append(lost, time.Since(begun))
		if err := c.Lab.Heal(); err != nil {
			b.Fatal(err)
		}
		c.Eventually("all machines alive", time.Minute, allAlive(c))
	}
	t := newTable("start of one unit\tmedian\tall")
	t.row("all is well\t%s\t%v", ms(middle(well)), well)
	t.row("the leading engine was just lost\t%s\t%v", ms(middle(lost)), lost)
	t.print(b)
	report(b, middle(lost), "s/next-decision")
}

// BenchmarkRestart is how long clusterd takes with 1,000 units on its machine, from being
// killed until it has taken all of them up and carries out what is new; none restarts.
func BenchmarkRestart(b *testing.B) {
	c := benchCluster(b)
	const units, rounds = 1000, 4
	c.Ctl("submit", c.File("hello@.service", "[Service]\nExecStart=/bin/sleep infinity\n[X-Cluster]\nMachineID=m1\n"))
	names := []string{"start"}
	for i := range units {
		names = append(names, fmt.Sprintf("hello@%d.service", i+1))
	}
	c.Ctl(names...)
	processes := func() string {
		return c.Script("m1", "systemctl show -p MainPID --value 'hello@*' | sort")
	}
	before := processes()
	if n := len(strings.Fields(before)); n != units {
		b.Fatalf("%d units run on m1, want %d", n, units)
	}
	var took []time.Duration
	for i := range rounds {
		begun := time.Now()
		c.Must("m1", "systemctl", "kill", "--signal=KILL", "clusterd")
		c.Ctl("start", c.File(fmt.Sprintf("after-%d.service", i), "[Service]\nExecStart=/bin/sleep infinity\n[X-Cluster]\nMachineID=m1\n"))
		took = append(took, time.Since(begun))
	}
	if after := processes(); after != before {
		b.Errorf("units restarted: their processes were %s, and are %s", before, after)
	}
	t := newTable("clusterd killed beside 1,000 units\tmedian\tall")
	t.row("until it has started one more\t%s\t%v", ms(middle(took)), took)
	t.print(b)
	report(b, middle(took), "s/restart")
}
