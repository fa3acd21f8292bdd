package admission

import (
	"context"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/machines"
	"github.com/clusterd/clusterd/registry/status"
)

// predecessor is the machine that a joining one may have been before it was set up again:
// the one with its id, or else the only one with its host name. Empty: there is none.
func predecessor(p *status.Snapshot, request api.JoinRequest) registry.MachineID {
	if _, registered := p.View.Get(registry.MachineKey(request.Machine)); registered {
		return request.Machine
	}
	var found []registry.MachineID
	for rec := range p.View.Range(registry.Prefix(registry.MachinesPrefix)) {
		m := registry.MachineID(strings.TrimPrefix(rec.Key, registry.MachinesPrefix))
		if p.Machine(m).Record.GetHostname() == request.Hostname {
			found = append(found, m)
		}
	}
	if len(found) != 1 {
		return ""
	}
	return found[0]
}

// removePredecessor removes the predecessor of a machine that joins, and returns it. The old
// machine's settings apply to the new one. The token comes from somebody who may remove
// machines; it notes which one it has removed, so that its holder can't go on to others.
// from is the address that the call comes from.
func (h handlers) removePredecessor(ctx context.Context, request api.JoinRequest, rec registry.Record, from string) (registry.MachineID, error) {
	p, err := h.Fresh(ctx)
	if err != nil {
		return "", err
	}
	token, err := registry.Decode[registry.Token](rec)
	if err != nil {
		return "", err
	}
	old := predecessor(p, request)
	switch _, alive := p.View.Get(registry.AliveKey(old)); {
	case old == "":
		return registry.MachineID(token.Replaced), nil // by an earlier try, if at all
	case alive:
		was := p.Machine(old).Record
		return "", api.Conflict("join: %s (%s) is running, and only a silent machine is replaced; if it has just stopped, try again in ten seconds; if this is a clone of it: %s", was.GetHostname(), was.GetAddress(), api.OwnIdentity)
	case p.Machine(old).State == api.StateAway && from != p.Machine(old).Record.GetAddress():
		name := p.Machine(old).Record.GetHostname()
		return "", api.Conflict("join: %s is away at another address, and its units may run; if it is gone for good: clusterctl machine confirm-dead %[1]s", name)
	case token.Replaced != "":
		return "", api.Refused("join: this token has replaced a machine already; make a new one on a control machine: clusterctl token create")
	}
	token.Replaced = string(old)
	_, err = h.Remove(ctx, string(old), false, token.Who, func(p *status.Snapshot, plan *machines.Removal) {
		plan.Guards = append(plan.Guards, registry.Guard{Key: rec.Key, Modified: rec.Modified})
		plan.Ops = append(plan.Ops, registry.Op{Key: rec.Key, Lease: rec.Lease, Value: registry.Encode(token)})
		said, _ := p.View.Get(registry.SettingsKey(old))
		if settings, err := registry.Decode[registry.Settings](said); err == nil {
			if settings.Control == registry.Choice_PROMOTED { // a token must not give access to the cluster's keys
				settings.Control = registry.Choice_CHOICE_UNSPECIFIED
			}
			key := registry.SettingsKey(request.Machine)
			plan.Ops = slices.DeleteFunc(plan.Ops, func(op registry.Op) bool { return op.Delete == registry.Single(key) })
			plan.Ops = append(plan.Ops, registry.Op{Key: key, Value: registry.Encode(settings)})
		}
	})
	if err != nil {
		return "", err
	}
	h.Log.Info("machine removed for one that takes its place", "machine", old, "hostname", request.Hostname, "who", token.Who, registry.EventKey, registry.EventChange)
	return old, nil
}
