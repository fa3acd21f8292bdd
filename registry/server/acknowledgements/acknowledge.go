package acknowledgements

import (
	"context"
	"encoding/hex"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

// Limits of the acknowledgements in a cluster.
const (
	acknowledgedMax = 1000
	recordBytesMax  = 8 << 10
)

// list does not wait for the registry: its caller has just read the problems, which did.
func (h handlers) list(_ context.Context, caller control.Caller) (*monitorcalls.Acknowledgements, error) {
	all := monitorcalls.ReadAcknowledgements(h.Cached().View)
	if caller.IsDeployer() {
		all.CarriedOver = nil // its keys would confirm a guess of a name in another set
		for id, a := range all.ByID {
			all.ByID[id] = monitorcalls.Acknowledgement{Bad: a.Bad}
		}
	}
	return &all, nil
}

func (h handlers) acknowledge(r *handler.Request, in monitorcalls.Acknowledgement) error {
	id := monitorcalls.AcknowledgementID(r.PathValue("id"))
	if raw, err := hex.DecodeString(string(id)); err != nil || len(raw) != monitorcalls.AcknowledgementIDBytes {
		return api.BadRequest("%.40q is not the ID of a problem; the status in JSON has them", id)
	}
	value := registry.Encode(&registry.Acknowledgement{
		Code: in.Code, Subject: in.Subject, About: in.About, Machine: string(in.Machine), Bad: in.Bad,
		Who: r.Caller.Author(), Why: r.Audit.Why, UnixMs: h.Now().UnixMilli(),
	})
	if len(value) > recordBytesMax {
		return api.BadRequest("an acknowledgement may have %d bytes; shorten its texts", recordBytesMax)
	}
	_, err := h.writer.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		if len(monitorcalls.ReadAcknowledgements(p.View).ByID) >= acknowledgedMax {
			return nil, nil, api.Conflict("%d problems are acknowledged already; repair some first", acknowledgedMax)
		}
		return nil, []registry.Op{{Key: id.Key(), Value: value}}, nil
	})
	if err == nil {
		r.Audit.Add("problem", id, "about", in.About)
	}
	return err
}

func (h handlers) takeBack(r *handler.Request, _ api.None) error {
	id := monitorcalls.AcknowledgementID(r.PathValue("id"))
	var was *registry.Acknowledgement
	_, err := h.writer.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		was = registry.Lookup[registry.Acknowledgement](p.View, id.Key())
		if was == nil {
			return nil, nil, api.NotFound("problem %.40q is not acknowledged", id)
		}
		return nil, []registry.Op{{Delete: registry.Single(id.Key())}}, nil
	})
	if err == nil {
		r.Audit.Add("problem", id, "about", was.About)
	}
	return err
}
