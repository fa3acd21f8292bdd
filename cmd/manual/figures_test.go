package manual

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestReadmeRepeatsThePeerTable: the README has the first columns of three rows of benchmarks.md.
func TestReadmeRepeatsThePeerTable(t *testing.T) {
	all := peerRows(t, "pages/"+Path("benchmarks"))
	repeated := peerRows(t, filepath.Join(top, "README.md"))
	if len(repeated) != 3 {
		t.Errorf("the README has %d rows of peers, want 3", len(repeated))
	}
	for _, row := range repeated {
		if !slices.ContainsFunc(all, func(whole string) bool { return strings.HasPrefix(whole, row) }) {
			t.Errorf("the README has a row that benchmarks.md lacks: %s", row)
		}
	}
}

func peerRows(t *testing.T, file string) []string {
	_, rest, _ := strings.Cut(read(t, file), "| What | clusterd | Swarm |")
	table, _, _ := strings.Cut(rest, "\n\n")
	lines := strings.Split(table, "\n")
	if len(lines) < 3 {
		t.Fatalf("%s has no table of peers", file)
	}
	return lines[2:]
}
