package apply

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
)

// checkMinVersion refuses new definitions of units during an upgrade, and returns the rise of the minimum version
// that the first one afterwards needs. Stops, restarts, further instances and rollbacks bring none.
func (c *checker) checkMinVersion() (version.Rise, error) {
	view := c.snapshot.View
	if c.restoresRelease || version.MinVersion(view) >= version.Current {
		return version.Rise{}, nil
	}
	i := slices.IndexFunc(c.steps, func(s step) bool { return c.isNewDefinition(view, s) })
	if i < 0 {
		return version.Rise{}, nil
	}
	rise, err := version.Raise(view)
	if err != nil {
		return rise, fmt.Errorf("%s: %w", c.steps[i].name, err)
	}
	return rise, nil
}

// isNewDefinition says whether a step brings a text that neither the unit nor its template has had.
func (c *changeSet) isNewDefinition(view registry.View, s step) bool {
	file := string(fileInForce(s.record))
	if isRollback := c.protections.kept[s.name].File != nil; file == "" || isRollback {
		return false
	}
	hasHad := func(u *registry.Unit) bool {
		isSame := func(v *registry.UnitVersion) bool { return v.File == file }
		return u.GetFile() == file || slices.ContainsFunc(u.GetHistory(), isSame)
	}
	if hasHad(registry.Lookup[registry.Unit](view, registry.UnitKey(s.name))) {
		return false
	}
	template, isInstance := s.name.Template()
	return !isInstance || !hasHad(registry.Lookup[registry.Unit](view, registry.UnitKey(template)))
}

// planMinVersion finds the rise of the cluster's minimum version that is written with the steps.
func (c *checker) planMinVersion() (err error) {
	c.rise, err = c.checkMinVersion()
	return err
}

func (c *checker) noteMinVersion() { c.notes = append(c.notes, c.rise.Notes...) }
