package inspect

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// releasesLine names the machines of each release, if there are several.
func releasesLine(machines []api.Machine) string {
	byRelease := map[string][]string{}
	floor := ""
	for _, m := range machines {
		if m.Release != "" {
			byRelease[m.Release] = append(byRelease[m.Release], output.MachineName(m))
		}
		floor = max(floor, m.Floor)
	}
	if len(byRelease) < 2 {
		return ""
	}
	var parts []string
	for _, release := range slices.Sorted(maps.Keys(byRelease)) {
		parts = append(parts, release+" on "+phrase.SomeOf(slices.Sorted(slices.Values(byRelease[release]))))
	}
	if floor != "" {
		parts = append(parts, "the minimum version is "+floor)
	}
	return fmt.Sprintf("   Releases: %s; finish the upgrade: clusterctl machine upgrade --all\n", strings.Join(parts, "; "))
}
