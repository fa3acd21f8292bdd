package grants

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
)

// planRemoval takes all that is asked from a set, or nothing.
func planRemoval(p *status.Snapshot, asked appcalls.GrantRemoval) (*plan, error) {
	pl, err := newPlan(p, asked.Set, asked.GrantItems)
	if err != nil {
		return nil, err
	}
	has := appcalls.PortsOf(pl.record)
	if lacking := pl.ports.Without(has); len(lacking) > 0 {
		return nil, pl.lacks("port " + lacking[0].String())
	}
	pl.record.Ports = has.Without(pl.ports).Records()
	for _, port := range pl.ports {
		pl.noteRemoved("port", port.String(), pl.users.ofPort(port))
	}
	for _, name := range pl.volumes {
		if err := pl.removeVolume(name); err != nil {
			return nil, err
		}
	}
	for _, name := range pl.secrets {
		if err := pl.removeSecret(name); err != nil {
			return nil, err
		}
	}
	if err := pl.removeFrontends(); err != nil {
		return nil, err
	}
	if err := pl.removeLimit(asked.MemoryLimit, &pl.record.MemoryBytes, "memory"); err != nil {
		return nil, err
	}
	if err := pl.removeLimit(asked.CPULimit, &pl.record.CpuMillis, "CPU"); err != nil {
		return nil, err
	}
	if err := pl.removePolicy(asked.Policy); err != nil {
		return nil, err
	}
	return pl.finish(), nil
}

func (pl *plan) lacks(what string) error {
	return api.NotFound("application %s has no %s; see clusterctl grant list", pl.set, what)
}

func (pl *plan) noteRemoved(kind, name string, all []user) {
	pl.note(kind, name)
	if units := ofSet(all, pl.set); len(units) > 0 {
		pl.warn("%s %s is still used by %s; nothing was stopped", kind, name, someOf(units))
	}
}

func (pl *plan) removeVolume(name string) error {
	owner, _, err := readGuarded[registry.Owner](pl, registry.VolumeOwnerKey(name))
	if err != nil {
		return err
	}
	if owner.Set != pl.set {
		return pl.lacks("volume " + name)
	}
	pl.has.Volumes = slices.DeleteFunc(pl.has.Volumes, func(other string) bool { return other == name })
	pl.delete(registry.VolumeOwnerKey(name))
	pl.noteRemoved("volume", name, pl.users.volumes[name])
	return nil
}

func (pl *plan) removeSecret(name string) error {
	secret, _, err := readGuarded[registry.Secret](pl, registry.SecretKey(name))
	if err != nil {
		return err
	}
	if secret.Set != pl.set {
		return pl.lacks("secret " + name)
	}
	secret.Claimed = ownership.IsClaimed(pl.View, secret)
	secret.Set, pl.has.Secrets = "", slices.DeleteFunc(pl.has.Secrets, func(other string) bool { return other == name })
	pl.put(registry.SecretKey(name), secret)
	pl.noteRemoved("secret", name, pl.users.secrets[name])
	return nil
}

func (pl *plan) removeLimit(asked bool, limit *uint64, resource string) error {
	if !asked {
		return nil
	}
	if *limit == 0 {
		return pl.lacks(resource + " limit")
	}
	*limit = 0
	pl.note("limit", resource)
	return nil
}
