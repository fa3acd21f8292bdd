package manual

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/option"
)

// TestTableOfClusterKeys checks the table in units.md against the keys of [X-Cluster]; -update
// writes it.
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
	text := page("units")
	have := regexp.MustCompile("(?m)(^\\| `.*\n)*^\\| `Global=.*\n(^\\| `.*\n)*").FindString(text)
	switch {
	case have == "":
		t.Fatal("units.md has no table with a row for Global=")
	case *update:
		if err := os.WriteFile("pages/units.md", []byte(strings.Replace(text, have, rows.String(), 1)), 0o644); err != nil {
			t.Fatal(err)
		}
	case have != rows.String():
		t.Error("the table differs from the keys in unit/optionkeys.go; write it again: go test ./cmd/manual -run TestTableOfClusterKeys -update")
	}
}
