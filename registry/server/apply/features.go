package apply

import (
	"fmt"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/feature/floor"
	"github.com/clusterd/clusterd/unit"
)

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
	for _, s := range steps {
		file := fileInForce(s.record)
		before := fileBefore(view, s.name)
		if file == before || askedBy(s.name, file) == 0 {
			continue
		}
		added := askedBy(s.name, file) &^ askedBy(s.name, before)
		if added&^checked == 0 {
			continue
		}
		if err := feature.Require(view, added); err != nil {
			return floor.Rise{}, fmt.Errorf("%s: %w", s.name, err)
		}
		checked |= added
	}
	return floor.Raise(view, checked)
}

// fileBefore returns a unit's stored file. For a new instance, that is the file of its template.
func fileBefore(view registry.View, name unit.Name) unit.Hash {
	file := fileInForce(registry.Lookup[registry.Unit](view, registry.UnitKey(name)))
	if template, isInstance := name.Template(); isInstance && file == "" {
		return fileInForce(registry.Lookup[registry.Unit](view, registry.UnitKey(template)))
	}
	return file
}
