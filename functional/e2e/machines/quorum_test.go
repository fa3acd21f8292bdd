package machines

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

// quorumMember notes the time of each start in its volume.
const quorumMember = `
-- kv/kvNUMBER.container --
[Container]
Image=busybox
Exec=sh -c "date +%%s >>/data/starts; exec sleep infinity"
StopSignal=KILL
Network=kv.network
Volume=dataNUMBER.volume:/data
Secret=token
[X-Cluster]
Quorum=kv
UpdateSettle=3s
-- kv/dataNUMBER.volume --
[Volume]
`

// TestMembersRestartOneAtATime changes what the members of a store only use. Then systemd or the
// agent restarts them, which the simulation does not show.
func TestMembersRestartOneAtATime(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "quorum"})
	apply := func(ofVolumes string) {
		files := "-- kv/kv.network --\n[Network]\nDriver=overlay\n"
		for i := range 3 {
			files += strings.ReplaceAll(quorumMember, "NUMBER", strconv.Itoa(i+1)) + ofVolumes
		}
		c.Ctl("apply", "--yes", console.Unpack(c, files)+"/kv")
	}
	c.SetSecret("token", "first")
	apply("")
	console.Prints(c, []string{"Survives: the loss of any one machine"}, "status")
	restartsInTurn(c, "the volumes go into pools", func() { apply("[X-Cluster]\nCopies=1\n") })
	restartsInTurn(c, "the secret changes", func() { c.SetSecret("token", "second") })
}

// restartsInTurn checks that a change restarts each member, and no two within their settle time.
func restartsInTurn(c *cluster.Cluster, what string, change func()) {
	c.Helper()
	members := []string{"kv1", "kv2", "kv3"}
	for _, name := range members {
		c.Ctl("exec", name, "rm", "/data/starts")
	}
	change()
	starts := map[int]string{} // the members, by the second of a start
	for _, name := range members {
		var noted string
		c.Eventually(fmt.Sprint(name, " restarts when ", what), time.Minute, func() (string, bool) {
			noted = c.Try("exec", name, "cat", "/data/starts").Stdout
			return noted, noted != ""
		})
		for word := range strings.FieldsSeq(noted) {
			second, err := strconv.Atoi(word)
			if err != nil {
				c.Fatal(err)
			}
			for at, other := range starts {
				if other != name && max(at-second, second-at) < 3 {
					c.Errorf("when %s, %s starts at %d, and %s at %d", what, name, second, other, at)
				}
			}
			starts[second] = name
		}
	}
}
