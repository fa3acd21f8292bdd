package server

import (
	"cmp"
	"net/http"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"google.golang.org/protobuf/proto"
)

func (s *Server) moveUnit(c *Control, w http.ResponseWriter, r *http.Request) error {
	request, err := read[api.MoveRequest](r)
	if err != nil {
		return err
	}
	name, who := unit.Name(r.PathValue("unit")), callerOf(r.Context()).ID.Name
	var moved api.Unit
	at, err := c.retry(r.Context(), func(view registry.View) ([]registry.Guard, []registry.Op, error) {
		p := c.picture(view, s.Now())
		guards, ops, err := planMove(p, name, request.Machine, who)
		if err == nil {
			moved, _ = p.Unit(name)
		}
		return guards, ops, err
	})
	if err != nil {
		return err
	}
	moved.Revision = at
	tell(r.Context(), "unit", name, "machine", request.Machine)
	return answer(w, moved)
}

func planMove(p *status.Picture, name unit.Name, machine, who string) ([]registry.Guard, []registry.Op, error) {
	to, err := p.Find(machine)
	if err != nil {
		return nil, nil, err
	}
	rec, present := p.View.Get(registry.UnitKey(name))
	if !present {
		return nil, nil, status.UnknownUnit(name)
	}
	old, err := registry.Decode[registry.Unit](rec)
	switch {
	case err != nil:
		return nil, nil, api.Conflict("move %s: %v; submit the unit again", name, err)
	case old.GetTarget() == registry.Target_GONE:
		return nil, nil, status.UnknownUnit(name)
	case name.IsTemplate():
		return nil, nil, api.BadRequest("move %s: it is a template; name an instance, such as %s", name, name.InstanceOf("1"))
	case old.GetTarget() == registry.Target_INACTIVE:
		return nil, nil, api.Conflict("move %s: it is on no machine, and should not be (target inactive); start it first: clusterctl start %s", name, name)
	case p.Files.About(p.View, unit.Hash(old.GetFile()), name).Global:
		return nil, nil, api.BadRequest("move %s: it is global, and on each machine that fits; to keep it off one, give its file a MachineMetadata=", name)
	}
	next := proto.CloneOf(old)
	next.Wish = &registry.Wish{Machine: string(to), Who: who}
	guards := []registry.Guard{{Key: rec.Key, Modified: rec.Modified}, guard(p, registry.MachineKey(to))}
	return guards, []registry.Op{{Key: rec.Key, Value: registry.Encode(next)}}, nil
}

// guard is the condition that a record is as it is in the picture.
func guard(p *status.Picture, key string) registry.Guard {
	rec, _ := p.View.Get(key)
	return registry.Guard{Key: key, Modified: rec.Modified}
}

func (s *Server) confirmDead(c *Control, w http.ResponseWriter, r *http.Request) error {
	who := callerOf(r.Context()).ID.Name
	if _, err := c.retry(r.Context(), func(view registry.View) ([]registry.Guard, []registry.Op, error) {
		return planConfirm(c.picture(view, s.Now()), r.PathValue("machine"), who)
	}); err != nil {
		return err
	}
	tell(r.Context(), "machine", r.PathValue("machine"))
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// planConfirm writes into a silent machine's away mark that it is dead. The
// machine takes the mark back if it comes back.
func planConfirm(p *status.Picture, text, who string) ([]registry.Guard, []registry.Op, error) {
	m, err := p.Find(text)
	if err != nil {
		return nil, nil, err
	}
	info := p.Machine(m)
	called := cmp.Or(info.Record.GetHostname(), m.Short())
	if _, living := p.View.Get(registry.AliveKey(m)); living {
		if info.State == api.StateAway {
			return nil, nil, api.Conflict("%s has stopped its clusterd a moment ago; in a few seconds, once its lease has run out, try again", called)
		}
		return nil, nil, api.Conflict("%s keeps its lease, so it is %s; turn it off first, or move its units away: clusterctl machine drain %s", called, info.State, called)
	}
	next := &registry.Away{SinceUnixMs: p.Now.UnixMilli(), Shutdown: true, ConfirmedBy: who}
	if rec, ok := p.View.Get(registry.AwayKey(m)); ok {
		if old, err := registry.Decode[registry.Away](rec); err == nil {
			next.SinceUnixMs, next.Incarnation = old.GetSinceUnixMs(), old.GetIncarnation()
		}
	}
	guards := []registry.Guard{guard(p, registry.MachineKey(m)), guard(p, registry.AliveKey(m)), guard(p, registry.AwayKey(m))}
	return guards, []registry.Op{{Key: registry.AwayKey(m), Value: registry.Encode(next)}}, nil
}
