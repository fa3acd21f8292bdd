package releaser

import (
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/shortnames"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// reserveNames returns the short names for the set's record, and notes where they won't lead.
func (p *plan) reserveNames(
	snapshot *status.Snapshot, caller control.Caller, set string, in api.ReleaseRequest,
) (_ []string, closed bool, _ error) {
	release := shortnames.Release{Set: set, Units: make(map[unit.Name][]byte, len(in.Units)), LeftOut: in.LeftOut}
	for _, u := range in.Units {
		release.Units[u.Name] = p.Text(u.File)
	}
	names, notes := shortnames.Reserve(snapshot, release)
	change := shortnames.Compare(snapshot, release, names)
	if in.BackTo == 0 { // the files of an earlier release can't be corrected
		staysOpen, err := change.CheckCallers()
		if err != nil {
			return nil, false, err
		}
		if staysOpen != "" {
			p.Notes = append(p.Notes, staysOpen)
			return nil, false, nil
		}
	}
	namesakes := shortnames.Namesakes(snapshot, release, len(names) > 0, !caller.IsDeployer())
	p.Notes = slices.Concat(p.Notes, notes, namesakes, change.Notes(!caller.IsDeployer()))
	return change.Names(), change.Closes(), nil
}
