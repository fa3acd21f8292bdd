package notify

import (
	"context"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/version"
)

// narrowAcknowledgements stores those of 0.5 under the IDs of the problems that they cover, so that they
// end when those change. It waits for the floor, because a leader of 0.5 would delete the new records.
func (c Config) narrowAcknowledgements(ctx context.Context, view registry.View, found []attention.Problem) {
	if version.MinVersion(view) < version.Current {
		return
	}
	for _, p := range found {
		a := registry.Lookup[registry.Acknowledgement](view, p.ID.Key())
		isCarriedOver := p.Acknowledged != nil && a != nil && a.Code == ""
		if !isCarriedOver || p.ID == p.OwnID() {
			continue
		}
		a.Code = string(p.Code)
		a.Subject = p.Subject
		preconditions := []registry.Precondition{c.Leader, view.Unchanged(p.ID.Key())}
		ops := []registry.Op{{Delete: registry.Single(p.ID.Key())}, {Key: p.OwnID().Key(), Value: registry.Encode(a)}}
		if _, err := c.Store.Commit(ctx, preconditions, ops); err != nil {
			c.Log.Warn("acknowledgement not carried over", "problem", p.ID, "error", err)
			return // the next look tries again
		}
	}
}
