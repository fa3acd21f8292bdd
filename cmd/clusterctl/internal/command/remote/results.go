package remote

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/unit"
)

// queryResult is the result of show and list-dependencies.
type queryResult struct {
	cli.Facts
	Units []queryAnswer `json:"units"`
}

// queryAnswer is what systemctl says of a unit on one machine.
type queryAnswer struct {
	Unit         unit.Name         `json:"unit"`
	Machine      string            `json:"machine"`
	Properties   map[string]string `json:"properties,omitzero"`
	Dependencies []string          `json:"dependencies,omitzero"` // direct and indirect ones, each once
}

func answerOf(t Target, verb, text string) queryAnswer {
	answer := queryAnswer{Unit: t.Name, Machine: t.hostname}
	if verb == "show" {
		answer.Properties = propertiesIn(text)
	} else {
		answer.Dependencies = dependenciesIn(text)
	}
	return answer
}

// propertiesIn reads systemctl show. A property that has several lines, as ExecStart= may, keeps all.
func propertiesIn(text string) map[string]string {
	properties := map[string]string{}
	for line := range strings.Lines(text) {
		name, value, isProperty := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		if !isProperty {
			continue
		}
		if earlier, isRepeated := properties[name]; isRepeated {
			value = earlier + "\n" + value
		}
		properties[name] = value
	}
	return properties
}

// dependenciesIn reads the tree of systemctl list-dependencies, whose first line is the unit itself.
// The tree is drawn in Unicode or in ASCII, by the machine's locale.
func dependenciesIn(text string) []string {
	names := []string{}
	_, tree, _ := strings.Cut(text, "\n")
	for line := range strings.Lines(tree) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		name := words[len(words)-1]
		for _, branch := range []string{"├─", "└─", "|-", "`-"} {
			name = strings.TrimPrefix(name, branch)
		}
		if name != "..." && !slices.Contains(names, name) { // the dots stand for a cycle
			names = append(names, name)
		}
	}
	return names
}
