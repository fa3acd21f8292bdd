package inspect

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/phrase"
)

// olderLines has a line for each release whose machines lack features.
func olderLines(machines []api.Machine) string {
	byRelease := map[string][]api.Machine{}
	for _, m := range machines {
		if len(m.Lacks) > 0 {
			byRelease[m.Release] = append(byRelease[m.Release], m)
		}
	}
	var lines strings.Builder
	for _, release := range slices.Sorted(maps.Keys(byRelease)) {
		older := byRelease[release]
		worst := slices.MaxFunc(older, func(a, b api.Machine) int { return len(a.Lacks) - len(b.Lacks) })
		features := output.Map(worst.Lacks, func(l api.Lack) string { return l.Feature })
		fmt.Fprintf(&lines, "      Older: %s on %s lacks %s; see clusterctl status %s\n", release,
			phrase.SomeOf(output.Map(older, output.MachineName)), phrase.SomeOf(features), output.MachineName(worst))
	}
	return lines.String()
}

// lackLines says what happens on a machine without each feature that it lacks.
func lackLines(m api.Machine) string {
	var lines strings.Builder
	label := "Lacks:"
	for _, l := range m.Lacks {
		fmt.Fprintf(&lines, "%12s %s (%s): %s\n", label, l.Feature, l.Needs, l.Effect)
		label = ""
	}
	return lines.String()
}
