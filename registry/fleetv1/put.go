package fleetv1

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Put is what the PUT of a unit asks of the cluster, where has is the unit's current
// state; texts are those of its file and of its template's. made is false when only its
// state changes.
func Put(wanted Unit, has api.Unit, texts ...[]byte) (request api.Apply, made bool, err error) {
	if wanted.DesiredState != "" && !slices.Contains(steps, wanted.DesiredState) {
		return request, false, api.BadRequest("%s: desiredState %q: it is inactive, loaded or launched", has.Name, wanted.DesiredState)
	}
	// A new text without a state is to be inactive: fleetctl --replace waits for that.
	change := api.Change{Name: has.Name, Target: cmp.Or(wanted.DesiredState, api.TargetInactive)}
	text, err := textOf(wanted.Options, texts)
	if err != nil {
		return request, false, err
	}
	known, hash := Has(has), unit.HashOf(text)
	switch {
	case !known && len(wanted.Options) == 0:
		return request, false, api.Conflict("%s: the cluster doesn't know it, and no options are given to create it from", has.Name)
	case !known || len(wanted.Options) > 0 && hash != has.Hash:
		change.File, change.Replace = hash, true
		// fleet also accepted what systemd would ignore.
		return api.Apply{Changes: []api.Change{change}, Files: map[unit.Hash][]byte{hash: text}, AllowUnknown: true}, true, nil
	case wanted.DesiredState == "":
		return request, false, api.Conflict("%s: the cluster has it with these options; give a desiredState to change that", has.Name)
	}
	change.Existing = true
	// Stopped and started again so quickly that its machine hasn't stopped it: that is a restart.
	change.Restart = has.Target == api.TargetLoaded && change.Target == api.TargetLaunched && slices.ContainsFunc(has.States, runs)
	request.Changes = []api.Change{change}
	if has.Target == api.TargetLaunched && change.Target == api.TargetLoaded {
		request.Why = registry.WhyFleetStop
	}
	return request, false, nil
}

// textOf is the unit file of options: the first of the texts that has them, with its
// comments, else one that is made of them.
func textOf(options []Option, texts [][]byte) ([]byte, error) {
	made, err := Text(options)
	if err != nil {
		return nil, err
	}
	for _, text := range texts {
		if text != nil && slices.Equal(Options(made), Options(text)) {
			return text, nil
		}
	}
	return made, nil
}
