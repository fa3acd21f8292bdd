package apply

import (
	"fmt"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/feature/floor"
	"github.com/clusterd/clusterd/unit"
)

// onlyWarned are the features that 0.4 accepts beside an older proxy or control machine, so a refusal
// would break a command that worked. For guards and confirm=, the control machines are still checked,
// because these come with feature.RouteOptions.
var onlyWarned = feature.Guards | feature.Confirm | feature.DataMax | feature.BackupTimes

// checkFeatures refuses the steps if a unit newly asks for a feature for which a control machine
// or an ingress machine is too old. A unit that has the feature already can still be changed, and
// a template can still get instances. The result is the rise of the floor that the steps need.
func (c *changeSet) checkFeatures(view registry.View, steps []step) (floor.Rise, error) {
	known := map[claimedFile]feature.Set{}
	askedBy := func(name unit.Name, file unit.Hash) feature.Set {
		key := claimedFile{name.Prefix(), file}
		if _, isKnown := known[key]; !isKnown && file != "" {
			known[key] = feature.AskedByText(name, c.text(view, file))
		}
		return known[key]
	}
	var checked feature.Set
	// An older release may have stored such a key as an unknown one, which has raised no floor.
	aboveFloor := max(floor.Of(view), floor.First-1).Lacks(feature.All)
	for _, s := range steps {
		file := fileInForce(s.record)
		before := fileBefore(view, s.name)
		if file == before || askedBy(s.name, file) == 0 {
			continue
		}
		admitted := askedBy(s.name, before) &^ aboveFloor
		added := askedBy(s.name, file) &^ admitted
		if added&^checked == 0 {
			continue
		}
		if err := feature.Require(view, added&^onlyWarned); err != nil {
			return floor.Rise{}, fmt.Errorf("%s: %w", s.name, err)
		}
		checked |= added
	}
	if err := feature.Require(view, checked&feature.Confirm); err != nil { // see noteGuardGaps for guards
		c.noteOnce("an older proxy answers 503 for such routes: " + err.Error())
	}
	if err := feature.Require(view, checked&(feature.DataMax|feature.BackupTimes)); err != nil {
		c.noteOnce("while an older machine leads, such a unit can lose its limit, backups or failover: " + err.Error())
	}
	return floor.Raise(view, checked&^onlyWarned)
}

// fileBefore returns a unit's stored file. For a new instance, that is the file of its template.
func fileBefore(view registry.View, name unit.Name) unit.Hash {
	file := fileInForce(registry.Lookup[registry.Unit](view, registry.UnitKey(name)))
	if template, isInstance := name.Template(); isInstance && file == "" {
		return fileInForce(registry.Lookup[registry.Unit](view, registry.UnitKey(template)))
	}
	return file
}
