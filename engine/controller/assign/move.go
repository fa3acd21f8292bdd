package assign

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// answerMove ends an operator's request to move a unit (its Wish) in the transaction that carries
// it out, or writes why it is declined. So the request is not lost with a leader, and
// never pulls a unit back later.
func (as *Assigner) answerMove(u *state.Unit, d placement.Decision, c *state.Change) {
	wish := u.Record.GetWish()
	if wish == nil || len(wish.Declined) > 0 {
		return
	}
	next, declined := proto.CloneOf(u.Record), as.Cluster.Declined(u.Name)
	switch {
	case len(declined) > 0:
		next.Wish.Declined = declined
		if len(c.Ops) == 0 {
			c.Note, c.Reason = "unit not moved", strings.Join(declined, "; ")
		}
	case len(d.On) == 1 && string(d.On[0]) == wish.Machine:
		next.Wish = nil
	default:
		return // it waits for MinAvailable=
	}
	c.Put(registry.UnitKey(u.Name), next, u.Modified)
}
