package unitcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// warnOfTemplates warns if a rollback parts a template from its instances. Without the template, the
// next restart would bring the rejected text back. Without the instances, nothing that runs changes.
// texts are the units that get another text.
func warnOfTemplates(ctx context.Context, p *cli.Program, client *api.Client, texts []unit.Name) error {
	var warnings []string
	var instances, templates []unit.Name // where only the instance goes back
	for _, name := range texts {
		isItsInstance := func(other unit.Name) bool { return other.HasTemplate(name) }
		template, hasTemplate := name.Template()
		switch {
		case name.IsTemplate() && !slices.ContainsFunc(texts, isItsInstance):
			warnings = append(warnings, fmt.Sprintf("%s is only a template, and its instances keep their text; to roll them back too: clusterctl rollback '%s'",
				name, name.InstanceOf("*")))
		case hasTemplate && !slices.Contains(texts, template):
			instances = append(instances, name)
			templates = append(templates, template)
		}
	}
	present, err := cli.Lookup(ctx, client, slices.Concat(instances, slices.Compact(slices.Clone(templates))))
	if err != nil {
		return fmt.Errorf("rollback: %w", err)
	}
	for i, template := range templates {
		if t, exists := present[template]; exists && t.Hash == present[instances[i]].Hash {
			warnings = append(warnings, fmt.Sprintf("the template %s keeps the newer text, which a restart or a new instance gets; to roll it back too: clusterctl rollback %[1]s", template))
		}
	}
	p.WarnEach(warnings)
	return nil
}
