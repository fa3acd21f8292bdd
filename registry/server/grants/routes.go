package grants

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

type handlers struct {
	*control.Env
	*control.Writer
}

// Routes are the calls about grants.
func Routes(e *control.Env, w *control.Writer) []handler.Route {
	h := handlers{e, w}
	return []handler.Route{
		handler.JSON(appcalls.ListGrantsCall, h.list),
		handler.JSON(appcalls.AddGrantCall, func(r *handler.Request, asked appcalls.Grant) (*appcalls.GrantResult, error) {
			return h.change(r, func(p *status.Snapshot) (*plan, error) { return planAddition(p, asked) })
		}),
		handler.JSON(appcalls.RemoveGrantCall, func(r *handler.Request, asked appcalls.GrantRemoval) (*appcalls.GrantResult,
			error) {
			return h.change(r, func(p *status.Snapshot) (*plan, error) { return planRemoval(p, asked) })
		}),
	}
}

func (h handlers) change(
	r *handler.Request, makePlan func(*status.Snapshot) (*plan, error),
) (*appcalls.GrantResult, error) {
	var done *plan
	if _, err := h.Update(r.Context(), func(p *status.Snapshot) (_ []registry.Precondition, _ []registry.Op, err error) {
		if done, err = makePlan(p); err != nil {
			return nil, nil, err
		}
		return done.preconditions, done.ops, nil
	}); err != nil {
		return nil, err
	}
	for _, c := range done.changes {
		r.Audit.Add("set", done.has.Set, c.kind, c.value)
	}
	r.Audit.Skip = len(done.changes) == 0
	return &appcalls.GrantResult{Grant: done.has, Changed: len(done.changes) > 0, Warnings: done.warnings}, nil
}

func (h handlers) list(r *handler.Request, _ api.None) (*appcalls.GrantList, error) {
	p, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	all, err := readGrants(p.View, r.Caller.Sees)
	if err != nil {
		return nil, err
	}
	list := &appcalls.GrantList{Grants: []appcalls.Grant{}, Stale: p.Stale}
	for _, set := range slices.Sorted(maps.Keys(all)) {
		if g := all[set]; max(g.Units, g.RecordBytes, g.ImageBytes) > 0 || ownership.IsDeployed(p.View, set) {
			g.Used = usageOf(p.View, set)
		}
		list.Grants = append(list.Grants, *all[set])
	}
	return list, nil
}

func emptyGrant(set string) *appcalls.Grant {
	return &appcalls.Grant{Set: set, GrantItems: appcalls.GrantItems{Ports: []string{}, Volumes: []string{},
		Secrets: []string{}}}
}

// readGrants returns what the wanted sets have, by set.
func readGrants(view registry.View, wanted func(set string) bool) (map[string]*appcalls.Grant, error) {
	all := map[string]*appcalls.Grant{}
	of := func(set string) *appcalls.Grant {
		if all[set] == nil {
			all[set] = emptyGrant(set)
		}
		return all[set]
	}
	for set, rec := range registry.Under[string](view, registry.GrantsPrefix) {
		if !wanted(set) {
			continue
		}
		record, err := registry.Decode[registry.Grant](rec)
		if err != nil {
			return nil, err
		}
		g := of(set)
		g.Ports, g.MemoryBytes, g.CPUMillis = appcalls.PortsOf(record).Texts(), record.MemoryBytes, record.CpuMillis
		g.Policy = appcalls.PolicyOf(record)
		g.Hosts, g.Addresses = record.Hosts, record.Addresses
	}
	for name, rec := range registry.Under[string](view, registry.VolumeOwnersPrefix) {
		if owner, _ := registry.Decode[registry.Owner](rec); owner.GetSet() != "" && wanted(owner.Set) {
			of(owner.Set).Volumes = append(of(owner.Set).Volumes, name)
		}
	}
	for name, rec := range registry.Under[string](view, registry.SecretsPrefix) {
		if strings.Contains(name, "/") {
			continue // the secret's value
		}
		if secret, _ := registry.Decode[registry.Secret](rec); secret.GetSet() != "" && wanted(secret.Set) {
			of(secret.Set).Secrets = append(of(secret.Set).Secrets, name)
		}
	}
	return all, nil
}
