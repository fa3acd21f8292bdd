package receivers

import (
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

func (h handlers) mute(r *handler.Request, m monitorcalls.Mute) (*monitorcalls.Muted, error) {
	if m.For < 0 || m.For > monitorcalls.MuteMax {
		return nil, api.BadRequest("a mute lasts up to %d days; for longer, remove the receiver: clusterctl notify rm NAME", monitorcalls.MuteDaysMax)
	}
	var until int64
	if m.For > 0 {
		until = h.Now().Add(m.For).UnixMilli()
	}
	muted := &monitorcalls.Muted{Until: timeOf(until)}
	_, err := h.writer.Update(r.Context(), func(p *status.Snapshot) (preconditions []registry.Precondition, ops []registry.Op, err error) {
		muted.Names, err = toMute(p, m.Name)
		for _, name := range muted.Names {
			key := registry.ReceiverKey(name)
			record := registry.Lookup[registry.Receiver](p.View, key)
			record.MutedUntilUnixMs = until
			preconditions, ops = append(preconditions, p.View.Unchanged(key)), append(ops, registry.Op{Key: key, Value: registry.Encode(record)})
		}
		return preconditions, ops, err
	})
	if err != nil {
		return nil, err
	}
	r.Audit.Add("receiver", strings.Join(muted.Names, ","), "for", m.For.String())
	return muted, nil
}

// toMute returns the named receiver, or without a name all that get messages.
func toMute(p *status.Snapshot, named string) (names []string, err error) {
	if named != "" {
		if _, err := find(p, named); err != nil {
			return nil, err
		}
	}
	for name, rec := range registry.Under[string](p.View, registry.ReceiversPrefix) {
		switch record, err := registry.Decode[registry.Receiver](rec); {
		case named != "" && name != named:
		case err != nil:
			return nil, err
		case !record.Heartbeat:
			names = append(names, name)
		case name == named:
			return nil, api.Conflict("%s is a heartbeat, and its monitor would alert you if the pings stopped; pause that monitor instead", name)
		}
	}
	if len(names) == 0 {
		return nil, api.NotFound("no receiver gets messages; add one: clusterctl notify add NAME URL")
	}
	return names, nil
}
