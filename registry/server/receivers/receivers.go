package receivers

import (
	"fmt"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/delivery"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

type handlers struct {
	*control.Env
	writer *control.Writer
	sender monitorcalls.NotificationSender
}

// Routes are the calls about receivers. e is what the caller sees.
func Routes(e *control.Env, w *control.Writer, s monitorcalls.NotificationSender) []handler.Route {
	h := handlers{e, w, s}
	return []handler.Route{
		handler.StatusQuery(e, monitorcalls.ListReceiversCall, list),
		handler.JSON(monitorcalls.AddReceiverCall, h.add),
		handler.Action(monitorcalls.RemoveReceiverCall, h.remove),
		handler.Action(monitorcalls.TestReceiverCall, h.test),
		handler.JSON(monitorcalls.MuteCall, h.mute),
	}
}

func list(p *status.Snapshot) (*monitorcalls.ReceiverList, error) {
	all := &monitorcalls.ReceiverList{Receivers: []monitorcalls.Receiver{}, Stale: p.Stale}
	for name, rec := range registry.Under[string](p.View, registry.ReceiversPrefix) {
		record, err := registry.Decode[registry.Receiver](rec)
		state := registry.Lookup[registry.Notified](p.View, registry.NotifiedKey(name))
		r := monitorcalls.Receiver{Name: name, Kind: record.GetKind(), Who: record.GetWho(),
			Sent: timeOf(state.GetSentUnixMs()), Failure: state.GetFailure(), FailingSince: timeOf(state.GetFailingSinceUnixMs())}
		if err != nil {
			r.Failure = err.Error()
		}
		if until := timeOf(record.GetMutedUntilUnixMs()); until.After(p.Now) {
			r.MutedUntil = until
		}
		all.Receivers = append(all.Receivers, r)
	}
	return all, nil
}

func timeOf(unixMs int64) time.Time {
	if unixMs == 0 {
		return time.Time{}
	}
	return time.UnixMilli(unixMs)
}

// add forgets what a replaced receiver was told, because the new URL may reach other people.
func (h handlers) add(r *handler.Request, a monitorcalls.NewReceiver) (*monitorcalls.AddedReceiver, error) {
	name := r.PathValue("receiver")
	if err := monitorcalls.ValidateReceiverName(name); err != nil {
		return nil, err
	}
	record, err := h.sender.Seal(r.Context(), name, a)
	if err != nil {
		return nil, err
	}
	record.Who = r.Caller.Author()
	key, added := registry.ReceiverKey(name), &monitorcalls.AddedReceiver{Kind: record.Kind}
	_, err = h.writer.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		others := 0
		for other := range registry.Under[string](p.View, registry.ReceiversPrefix) {
			if other != name {
				others++
			}
		}
		if others >= monitorcalls.ReceiversMax {
			return nil, nil, api.Conflict("the cluster has %d receivers, which is the limit; remove one: clusterctl notify rm NAME", others)
		}
		_, added.Replaced = p.View.Get(key)
		return []registry.Precondition{p.View.Unchanged(key)},
			[]registry.Op{{Key: key, Value: registry.Encode(record)}, {Delete: registry.Single(registry.NotifiedKey(name))}}, nil
	})
	if err != nil {
		return nil, err
	}
	r.Audit.Add("receiver", name, "kind", record.Kind)
	return added, nil
}

func find(p *status.Snapshot, name string) (registry.Record, error) {
	if err := monitorcalls.ValidateReceiverName(name); err != nil {
		return registry.Record{}, err
	}
	rec, ok := p.View.Get(registry.ReceiverKey(name))
	if !ok {
		return rec, api.NotFound("there is no receiver %s; see clusterctl notify list", name)
	}
	return rec, nil
}

func (h handlers) remove(r *handler.Request, _ api.None) error {
	name := r.PathValue("receiver")
	_, err := h.writer.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		rec, err := find(p, name)
		return []registry.Precondition{{Key: rec.Key, Modified: rec.Modified}},
			[]registry.Op{{Delete: registry.Single(rec.Key)}, {Delete: registry.Single(registry.NotifiedKey(name))}}, err
	})
	if err == nil {
		r.Audit.Add("receiver", name)
	}
	return err
}

func (h handlers) test(r *handler.Request, _ api.None) error {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	name := r.PathValue("receiver")
	rec, err := find(p, name)
	if err != nil {
		return err
	}
	record, err := registry.Decode[registry.Receiver](rec)
	if err != nil {
		return err
	}
	r.Audit.Add("receiver", name)
	from := p.Called(h.Machine)
	m := delivery.Message{Title: "clusterd: test message", Cluster: h.Cluster,
		Text: fmt.Sprintf("The receiver %s works. %s sent this test from %s.", name, r.Caller.Author(), from)}
	if err := h.sender.Send(r.Context(), name, record, m); err != nil {
		return api.Conflict("send from %s to %s: %v", from, name, err)
	}
	return nil
}
