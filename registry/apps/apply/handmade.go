package apply

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// The cluster doesn't know the volumes, networks and containers that somebody has made by hand. So
// the machines are asked when a deployer's unit begins to use a name.

// newNames are the sets that take names, by KIND/NAME as in [api.VerifyRequest].
type newNames map[string]string

func (c *checker) newNames() newNames {
	view := c.snapshot.View
	kinds := map[confine.Kind]string{confine.Volume: "volume/", confine.Network: "network/", confine.Container: "container/"}
	names := newNames{}
	for _, s := range c.steps {
		if !s.bringsNew(view) {
			continue
		}
		old := registry.Lookup[registry.Unit](view, registry.UnitKey(s.name))
		before := confine.Holds(s.name, view.File(unit.Hash(old.GetFile())))
		for _, claim := range confine.Holds(s.name, c.member(view, s).Text) {
			known := slices.Contains(before, claim)
			if claim.Kind == confine.Volume {
				_, known = view.Get(registry.VolumeOwnerKey(claim.Name))
				isShared := slices.Contains(registry.GrantOf(view, s.record.GetSet()).GetExternalVolumes(), claim.Name)
				known = known || isShared || implicit.Is(claim.Name)
			}
			if kind := kinds[claim.Kind]; kind != "" && !known {
				names[kind+claim.Name] = s.record.GetSet()
			}
		}
	}
	return names
}

// checkHandMade refuses the steps if a machine has a hand-made thing with one of their new names.
func (c *checker) checkHandMade(ctx context.Context) error {
	p := c.snapshot
	names := c.newNames()
	if len(names) == 0 {
		return nil
	}
	var machines []host
	for id := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		machines = append(machines, host{id: id, machine: p.Called(id)})
	}
	request := api.VerifyRequest{HandMade: slices.Sorted(maps.Keys(names))}
	var unanswered error
	for err := range askEach(ctx, p, machines, func(ctx context.Context, p *status.Snapshot, m host) error {
		return c.applier.askHandMade(ctx, p, m, request, names)
	}) {
		if api.ExitCode(err) == api.ExitRefused {
			return err
		}
		unanswered = cmp.Or(unanswered, err)
	}
	if unanswered == nil {
		return nil
	}
	// A machine that is down must not hold up every new unit: only data is worth that.
	warned := false
	for _, thing := range request.HandMade {
		volume, isVolume := strings.CutPrefix(thing, "volume/")
		if !isVolume {
			continue
		}
		set, what := names[thing], fmt.Sprintf("the new volume %s may be one that was made by hand: %v", volume, unanswered)
		if registry.GrantOf(p.View, set).GetIsolated() {
			return api.Refused("%s; try again, or ask an admin to run: clusterctl grant --set %s --volume %s", what, set, volume)
		}
		if !warned {
			c.noteOnce(ownership.UntilIsolated(set, what))
		}
		warned = true
	}
	return nil
}

// askHandMade returns a refusal, or why the machine did not say.
func (h Applier) askHandMade(ctx context.Context, p *status.Snapshot, m host, request api.VerifyRequest, names newNames) error {
	if info := p.Machine(m.id); !info.Reachable() {
		return fmt.Errorf("machine %s is %s", m.machine, info.State)
	}
	var said bytes.Buffer
	_, err := h.Ask(p, m.id, func(at control.Local) (int, error) { return at.Verify(ctx, request, &said) })
	if err != nil {
		return fmt.Errorf("machine %s did not answer", m.machine)
	}
	for thing := range strings.FieldsSeq(said.String()) {
		set, asked := names[thing]
		if !asked {
			continue
		}
		kind, name, _ := strings.Cut(thing, "/")
		fix := "choose another name"
		if kind == "volume" {
			fix += fmt.Sprintf(", or ask an admin to run: clusterctl grant --set %s --volume %s", set, name)
		}
		return api.Refused("machine %s has a %s %s that does not belong to the application %s; %s", m.machine, kind, name, set, fix)
	}
	return nil
}
