package manual

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/option"
)

const clusterKeysBegin = `# Keys of [X-Cluster]

Write these keys in the section [X-Cluster] of a unit file, or in the x-cluster of a compose service or volume. systemd and docker ignore them. Each row shows an example value. A change of a key doesn't restart the unit, unless the row says so or the unit must move.

| Key | Meaning |
|---|---|
`

// TestTableOfClusterKeys keeps the page equal to the keys of [X-Cluster].
func TestTableOfClusterKeys(t *testing.T) {
	restart := map[option.Restart]string{
		option.Restarts: " A change restarts the unit.", option.RestartsTimer: " A change restarts a timer.",
		option.RestartsAtTwo:   " A change between numbers above 1 doesn't restart the unit; other changes do.",
		option.RestartsAtFirst: " Adding the first value or removing the last one restarts the unit; other changes don't.",
	}
	var rows strings.Builder
	for _, k := range unit.OptionKeys() {
		fmt.Fprintf(&rows, "| `%s=%s` | %s%s |\n", k.Name, k.Example, k.Help, restart[k.Restart])
	}
	checkGenerated(t, "cluster-keys", clusterKeysBegin+rows.String())
}
