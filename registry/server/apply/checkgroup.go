package apply

import (
	"regexp"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// checkGroup is a set of changes whose files pass or fail the checks together, so that one of
// them stands for all. Checking each of 100,000 instances takes half a minute.
type checkGroup struct {
	name   unit.Name // the unit, or the template of numbered instances
	digits int       // of the instances' numbers: names that are made from them have limits
	file   unit.Hash
}

// perInstance finds what can make a text mean different things for different instances: a
// specifier, or the name of a numbered instance. A description may be anything.
var (
	perInstance     = regexp.MustCompile(`%[a-zA-Z]|@[0-9]`)
	descriptionLine = regexp.MustCompile(`(?m)^Description=.*$`)
)

// groupOf returns the group of a change that brings a file.
func (c *changeSet) groupOf(change api.Change) checkGroup {
	template, _ := change.Name.Template()
	number, _ := change.Name.Instance()
	if number == "" || strings.Trim(number, "0123456789") != "" {
		return checkGroup{name: change.Name}
	}
	differs, known := c.perInstance[change.File]
	if !known {
		differs = perInstance.Match(descriptionLine.ReplaceAll(c.Files[change.File], nil))
		c.perInstance[change.File] = differs
	}
	if differs {
		return checkGroup{name: change.Name}
	}
	return checkGroup{template, len(number), change.File}
}
