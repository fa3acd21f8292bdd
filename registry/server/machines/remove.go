package machines

import (
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/rotation"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

// LeaveWait is the usual Remover.Wait.
const LeaveWait = 15 * time.Second

// Remover takes machines out of the cluster.
type Remover struct {
	*control.Env
	*control.Writer
	Credentials *pki.Credentials // this machine's; may be nil
	Wait        time.Duration    // how long an answer waits for etcd to let a removed machine go
}

func (h handlers) removeMachine(r *handler.Request, _ api.None) (*api.Removal, error) {
	force := r.URL.Query().Get("force") == "true"
	gone, err := h.Remove(r.Context(), r.PathValue("machine"), force, r.Caller.Author(), nil)
	if err != nil {
		return nil, err
	}
	r.Audit.Add("machine", gone.machine)
	return &api.Removal{Leaving: gone.leaves && !h.AwaitLeaving(r.Context(), gone.machine)}, nil
}

// Remove takes a machine out of the cluster. amend, if not nil, adds to the transaction.
func (h Remover) Remove(ctx context.Context, machine string, force bool, who string, amend func(*status.Snapshot, *Removal)) (*Removal, error) {
	limited, cancel := context.WithTimeout(ctx, control.WriteWait)
	defer cancel()
	// The machine's certificate can't be taken from it, so it is remembered as
	// removed for as long as one lasts.
	lease, err := h.Store.Grant(limited, 0, pki.Validity)
	if err != nil {
		return nil, err
	}
	var gone *Removal
	_, err = h.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		gone = nil
		next, err := PlanRemoval(p, machine, force, Mark{Who: who, At: h.Now(), Lease: lease})
		if err != nil {
			return nil, nil, err
		}
		if gone = next; amend != nil {
			amend(p, next)
		}
		return next.Preconditions, next.Ops, nil
	})
	switch {
	case err == nil:
	case gone == nil || registry.Undone(err):
		h.DropLease(ctx, lease)
		return nil, err
	case !h.wasDone(ctx, gone, lease): // it may still happen: then the machine's mark must last
		return nil, err
	}
	return gone, nil
}

// wasDone says whether a removal whose answer was lost was carried out.
func (h Remover) wasDone(ctx context.Context, gone *Removal, lease registry.LeaseID) bool {
	mark, ok, err := h.Read(context.WithoutCancel(ctx), registry.RemovedKey(gone.machine))
	return err == nil && ok && mark.Lease == lease
}

// AwaitLeaving waits until the engine leader has taken the machine's member out of etcd, whose
// quorum may need it until then. A machine that removes itself doesn't hear of that.
func (h Remover) AwaitLeaving(ctx context.Context, m registry.MachineID) bool {
	if h.Credentials != nil && h.Credentials.Identity().Name == string(m) {
		return false
	}
	return h.Await(ctx, registry.MemberKey(m), false, h.Wait)
}

// Removal is what removes a machine.
type Removal struct {
	machine       registry.MachineID
	leaves        bool // it leaves etcd, of which it is a running member
	Preconditions []registry.Precondition
	Ops           []registry.Op
}

// Mark is the caller's part of a registry.Removed record.
type Mark struct {
	Who   string
	At    time.Time
	Lease registry.LeaseID
}

// encode adds the machine's promise, which an engine that starts after the removal needs.
func (m Mark) encode(machine *registry.Machine) []byte {
	promise, _ := registry.FencingOf(machine)
	return registry.Encode(&registry.Removed{
		Who:            m.Who,
		RemovedUnixMs:  m.At.UnixMilli(),
		FencesWithinMs: promise.Within.Milliseconds(),
		Hostname:       machine.GetHostname(),
	})
}

// PlanRemoval deletes a machine's own records and leaves mark in their place, which
// keeps the machine from writing them again. Its assignments are deleted when the
// engine sees the mark; if the leader is removed, another machine's engine does
// that. A simulation passes the machines that would have been removed before.
func PlanRemoval(
	p *status.Snapshot, text string, force bool, mark Mark, before ...registry.MachineID,
) (*Removal, error) {
	m, err := p.Find(text)
	if err != nil {
		return nil, err
	}
	info := p.Machine(m)
	value := mark.encode(info.Record)
	plan := &Removal{machine: m,
		Preconditions: []registry.Precondition{p.View.Unchanged(registry.MachineKey(m)),
			p.View.Unchanged(registry.LeaderKey)},
		Ops: []registry.Op{
			{Key: registry.RemovedKey(m), Value: value, Lease: mark.Lease},
			{Key: registry.FormerKey(m), Value: value, Lease: mark.Lease},
			{Delete: registry.Single(registry.MachineKey(m))},
			{Delete: registry.Single(registry.SettingsKey(m))},
			{Delete: registry.Single(registry.AwayKey(m))},
			{Delete: registry.Single(registry.RebootKey(m))},
			{Delete: registry.Single(registry.AliveKey(m))},
			{Delete: registry.Single(registry.FindingsKey(m))},
			{Delete: registry.Prefix(registry.VolumesOf(m))}, // what is in them is lost to the cluster
		}}
	preconditions, ops := volumestatus.DataOf(p).PlanLoss(m)
	plan.Preconditions, plan.Ops = append(plan.Preconditions, preconditions...), append(plan.Ops, ops...)
	plan.Ops = append(plan.Ops, rotation.Expose(p, m)...)
	if p.Leader == m {
		plan.Ops = append(plan.Ops, registry.Op{Delete: registry.Single(registry.LeaderKey)})
	}
	called := p.Called(m)
	then := "stop its clusterd (there: systemctl disable --now clusterd), or give --force"
	if rec, ok := p.View.Get(registry.MemberKey(m)); ok {
		// With an embedded etcd, the engine leader takes its member out first.
		member, err := registry.Decode[registry.Member](rec)
		switch embedded := err != nil || member.GetEtcdId() != 0; {
		case !embedded:
			plan.Ops = append(plan.Ops, registry.Op{Delete: registry.Single(rec.Key)})
		case member.GetPromoted() || err != nil:
			others, err := mayLeaveEtcd(p, called, append(slices.Clip(before), m))
			if err != nil {
				return nil, err
			}
			plan.Preconditions = append(plan.Preconditions, others...)
			plan.leaves = info.Reachable()
			then = "give --force, and leave its clusterd running until it is removed: etcd needs it"
		}
	}
	if info.Reachable() && !force {
		return nil, api.Conflict("%s is %s; move its units away first (clusterctl machine drain %s), then %s", called, info.State, called, then)
	}
	// Without the away mark the engine would not know that such a unit goes on there.
	if fenced := p.FencedOn(m); fenced != "" && info.State == api.StateAway && !force {
		return nil, api.Conflict("only the clusterd of %s is stopped, and %s, which has Fencing=, may still run there; once the machine is off or rebooted: clusterctl machine confirm-dead %[1]s", called, fenced)
	}
	if volume := p.OpenGrant(m); volume != "" && !force {
		return nil, api.Conflict("%s may only be cut off, and still serve volume %s together with the other machines that have its copies; once it is off: clusterctl machine confirm-dead %[1]s", called, volume)
	}
	_, living := p.View.Get(registry.AliveKey(m))
	switch left, away := p.View.Get(registry.AwayKey(m)); {
	case force:
	case living && away: // its clusterd has stopped; the records under its lease are out of date
		plan.Preconditions = append(plan.Preconditions, registry.Precondition{Key: left.Key, Modified: left.Modified})
	default:
		plan.Preconditions = append(plan.Preconditions, registry.Precondition{Key: registry.AliveKey(m)})
	}
	return plan, nil
}

// mayLeaveEtcd refuses to remove the machine of an etcd member that the others can't do
// without: the engine leader would never take it out, and turning it off would lose the
// quorum. Otherwise it returns the guards for this answer: if two were removed at once,
// each might count on the other.
func mayLeaveEtcd(p *status.Snapshot, called string, removed []registry.MachineID) ([]registry.Precondition, error) {
	var preconditions []registry.Precondition
	others, living := 0, 0
	for id, rec := range registry.Under[registry.MachineID](p.View, registry.MembersPrefix) {
		if member, err := registry.Decode[registry.Member](rec); slices.Contains(removed, id) || err == nil && !member.GetPromoted() {
			continue
		}
		others++
		if !p.MemberDown(id) {
			living++
			alive, _ := p.View.Get(registry.AliveKey(id))
			preconditions = append(preconditions, registry.Precondition{Key: alive.Key, Modified: alive.Modified}, registry.Precondition{Key: registry.AwayKey(id)})
		}
	}
	switch {
	case others == 0:
		return nil, api.Conflict("%s holds the only etcd member, and with it the whole cluster store; it can be removed once there are other control machines", called)
	case living < others/2+1:
		return nil, api.Conflict("etcd still needs %s: %d of its %d other members are alive; "+
			"if a member is just being removed, try again in a while; if not, bring the dead ones back or remove them first", called, living, others)
	}
	return preconditions, nil
}
