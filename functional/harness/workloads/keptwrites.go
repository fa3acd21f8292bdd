package workloads

import (
	"regexp"
	"strings"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// DeleteKeptWrites frees the room of unconfirmed writes, which can be a whole burst. No store waits for that.
func DeleteKeptWrites(c *cluster.Cluster) {
	status, _ := ReadStatus(c) // the next round deletes what this one leaves
	for _, p := range status.Problems {
		if command := DeleteKept.FindString(p.Next); command != "" {
			c.Try(strings.Fields(command)...)
		}
	}
}

// DeleteKept matches the advice to delete the writes that were kept after a failover.
var DeleteKept = regexp.MustCompile(`volume snapshot \S+ --delete kept-\S+$`)
