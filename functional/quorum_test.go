package functional

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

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
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "quorum"})
	apply := func(ofVolumes string) {
		files := "-- kv/kv.network --\n[Network]\nDriver=overlay\n"
		for i := range 3 {
			files += strings.ReplaceAll(quorumMember, "NUMBER", strconv.Itoa(i+1)) + ofVolumes
		}
		c.ctl("apply", "--yes", c.unpack(files)+"/kv")
	}
	c.setSecret("token", "first")
	apply("")
	c.prints([]string{"Survives: the loss of any one machine"}, "status")
	c.restartsInTurn("the volumes go into pools", func() { apply("[X-Cluster]\nCopies=1\n") })
	c.restartsInTurn("the secret changes", func() { c.setSecret("token", "second") })
}

// restartsInTurn checks that a change restarts each member, and no two within their settle time.
func (c *cluster) restartsInTurn(what string, change func()) {
	c.Helper()
	members := []string{"kv1", "kv2", "kv3"}
	for _, name := range members {
		c.ctl("exec", name, "rm", "/data/starts")
	}
	change()
	starts := map[int]string{} // the members, by the second of a start
	for _, name := range members {
		var noted string
		c.eventually(fmt.Sprint(name, " restarts when ", what), time.Minute, func() (string, bool) {
			noted = c.try("exec", name, "cat", "/data/starts").stdout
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
