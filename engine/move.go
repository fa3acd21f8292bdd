package engine

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
)

// answerMove ends an operator's request to move a unit (its Wish) in the transaction that carries
// it out, or writes why it is declined. So the request is not lost with a leader, and
// never pulls a unit back later.
func (x *index) answerMove(u *unitEntry, d placement.Decision, c *change) {
	wish := u.rec.GetWish()
	if wish == nil || len(wish.Declined) > 0 {
		return
	}
	next, declined := proto.CloneOf(u.rec), x.cluster.Declined(u.name)
	switch {
	case len(declined) > 0:
		next.Wish.Declined = declined
		if len(c.ops) == 0 {
			c.note, c.reason = "unit not moved", strings.Join(declined, "; ")
		}
	case len(d.On) == 1 && string(d.On[0]) == wish.Machine:
		next.Wish = nil
	default:
		return // it waits for MinAvailable=
	}
	c.put(registry.UnitKey(u.name), next, u.modified)
}
