package machines

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

// rebootsMax is how many machines are written together.
const rebootsMax = registry.OpsMin / 3

func (h handlers) orderReboots(r *handler.Request, request api.RebootRequest) error {
	if len(request.Machines) == 0 {
		return api.BadRequest("reboot: no machine is named")
	}
	order := registry.Reboot{Who: r.Caller.Author(), OrderedUnixMs: h.Now().UnixMilli()}
	for part := range slices.Chunk(request.Machines, rebootsMax) {
		if _, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
			return planReboots(p, part, &order)
		}); err != nil {
			return err
		}
		order.Turn += uint32(len(part))
	}
	for _, m := range request.Machines {
		r.Audit.Add("machine", m)
	}
	return nil
}

// planReboots writes down which machines are to be rebooted. A machine that is already
// waiting keeps its turn.
func planReboots(p *status.Snapshot, machines []registry.MachineID, order *registry.Reboot) (preconditions []registry.Precondition, ops []registry.Op, err error) {
	if p.Leader == "" {
		return nil, nil, api.Conflict("reboot: no control machine leads the engine just now; try again in a moment")
	}
	missing, controls := missingMachines(p)
	for i, text := range machines {
		m, err := p.Find(string(text))
		if err != nil {
			return nil, nil, err
		}
		info := p.Machine(m)
		called := p.Called(m)
		_, control := p.View.Get(registry.MemberKey(m))
		switch {
		case !info.Reachable():
			return nil, nil, api.Conflict("reboot %s: it is %s, and can't receive the request; see clusterctl status %[1]s", called, info.State)
		case control && !p.MemberDown(m) && len(controls) > 0:
			return nil, nil, api.Conflict("reboot %s: it is a control machine, and so is %s, which is missing or has no working etcd member; two control machines must not be down together", called, controls[0])
		}
		if was := registry.Lookup[registry.Reboot](p.View, registry.RebootKey(m)); was != nil && was.Failed == "" {
			continue
		}
		if slices.ContainsFunc(ops, func(op registry.Op) bool { return op.Key == registry.RebootKey(m) }) {
			continue // it was named twice
		}
		alive := registry.Lookup[registry.Alive](p.View, registry.AliveKey(m))
		if alive == nil {
			return nil, nil, api.Conflict("reboot %s: it has no lease at the moment; try again in a moment", called)
		}
		preconditions = append(preconditions, p.View.Unchanged(registry.RebootKey(m)),
			p.View.Unchanged(registry.MachineKey(m)))
		ops = append(ops, registry.Op{Key: registry.RebootKey(m), Value: registry.Encode(&registry.Reboot{
			Incarnation: alive.GetIncarnation(), Turn: order.Turn + uint32(i), OrderedUnixMs: order.OrderedUnixMs, Who: order.Who, Without: missing,
		})})
	}
	return preconditions, ops, nil
}

// missingMachines are the ids of those that aren't there, and the names of the control
// machines among them.
func missingMachines(p *status.Snapshot) (ids, controls []string) {
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if !p.Machine(m).Reachable() {
			ids = append(ids, string(m))
		}
		if p.MemberDown(m) {
			controls = append(controls, p.Called(m))
		}
	}
	return ids, controls
}

func (h handlers) cancelReboots(r *handler.Request, _ api.None) error {
	for more := true; more; {
		if _, err := h.Update(r.Context(), func(p *status.Snapshot) (preconditions []registry.Precondition,
			ops []registry.Op, err error) {
			preconditions, ops, more = planCancel(p.View)
			return preconditions, ops, nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// planCancel forgets the reboots of machines that weren't told yet. more says that there
// are others.
func planCancel(view registry.View) (preconditions []registry.Precondition, ops []registry.Op, more bool) {
	for rec := range view.Range(registry.Prefix(registry.SettingsPrefix)) {
		m, _, _ := registry.CutMachineUnit(strings.TrimPrefix(rec.Key, registry.SettingsPrefix))
		if rec.Key != registry.RebootKey(m) {
			continue
		}
		is, err := registry.Decode[registry.Reboot](rec)
		if err == nil && is.Failed == "" && is.Phase != registry.RebootPhase_REBOOT_WAITING && is.Phase != registry.RebootPhase_REBOOT_LEAVING {
			continue
		}
		if len(ops) == rebootsMax {
			return preconditions, ops, true
		}
		preconditions = append(preconditions, registry.Precondition{Key: rec.Key, Modified: rec.Modified})
		ops = append(ops, registry.Op{Delete: registry.Single(rec.Key)})
	}
	return preconditions, ops, false
}

// dryRunReboots answers as orderReboots would, up to the first write.
func (h handlers) dryRunReboots(r *handler.Request, request api.RebootRequest) error {
	if len(request.Machines) == 0 {
		return api.BadRequest("reboot: no machine is named")
	}
	p, err := h.Fresh(r.Context())
	if err != nil {
		return err
	}
	_, _, err = planReboots(p, request.Machines, &registry.Reboot{})
	return err
}
