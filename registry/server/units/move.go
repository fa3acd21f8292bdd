package units

import (
	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/route"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

func (h handlers) moveUnit(r *route.Request, request api.MoveRequest) (*api.Unit, error) {
	name, who := unit.Name(r.PathValue("unit")), r.Caller.ID.Name
	var moved api.Unit
	at, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Guard, []registry.Op, error) {
		guards, ops, err := planMove(p, name, request.Machine, who)
		if err == nil {
			moved, _ = p.Unit(name)
		}
		return guards, ops, err
	})
	if err != nil {
		return nil, err
	}
	moved.Revision = at
	r.Audit.Add("unit", name, "machine", request.Machine)
	return &moved, nil
}

func planMove(p *status.Snapshot, name unit.Name, machine, who string) ([]registry.Guard, []registry.Op, error) {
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
	guards := []registry.Guard{{Key: rec.Key, Modified: rec.Modified}, route.Unchanged(p, registry.MachineKey(to))}
	return guards, []registry.Op{{Key: rec.Key, Value: registry.Encode(next)}}, nil
}
