package unitfile

import (
	"slices"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Tie makes the Quadlet files among sources refer to each other by their files' names, where they use the
// name of a pod, a network, a volume or a container. See [container.Siblings].
func Tie(sources []Source) []Source {
	siblings := container.Siblings{}
	files := make([]*unit.File, len(sources))
	for i, d := range sources {
		if d.made != nil || d.Text == nil { // the units of a compose project are tied already
			continue
		}
		if f, err := unit.Parse(string(d.Name), d.Text); err == nil { // the unit's check reports an error
			files[i] = f
			siblings.Add(d.Name, f)
		}
	}
	tied := slices.Clone(sources)
	for i, f := range files {
		if f != nil && container.Has(f) {
			tied[i].Text = siblings.Tie(tied[i].Name, f)
		}
	}
	return tied
}
