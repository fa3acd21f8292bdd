package applimit

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// notControl is the requirement of a set that stays off control machines. The empty second
// value has no effect, and tells it from a unit's own requirement.
func notControl() unit.Requirement {
	return unit.Requirement{Key: registry.MetadataControl, Op: unit.NotEqual, Values: []string{"yes", ""}}
}

func isNotControl(r unit.Requirement) bool {
	return r.Key == registry.MetadataControl && r.Op == unit.NotEqual && len(r.Values) > 1
}

func (sl *Controller) staysOffControl(u *state.Unit) bool {
	return len(sl.offControl) > 0 && sl.offControl[sl.Records.SetOf(u, &sl.templates)]
}

// keepOffControl adds the requirement, or takes it back: placement's copy of the options outlasts
// a grant. An overlay network runs no program of the set, and ingress machines need it.
func (sl *Controller) keepOffControl(u *state.Unit, to *placement.Unit) {
	if len(sl.offControl) == 0 || u.Record == nil {
		return
	}
	required := to.Options.Requirements // shared with other units
	has, needs := slices.ContainsFunc(required, isNotControl), !to.Overlay && sl.staysOffControl(u)
	switch {
	case needs && !has:
		to.Options.Requirements = append(slices.Clip(required), notControl())
	case has && !needs:
		to.Options.Requirements = slices.DeleteFunc(slices.Clone(required), isNotControl)
	}
}
