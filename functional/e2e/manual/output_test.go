package manual

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/walkthrough"
)

// TestOnlyWhatVariesMayDiffer shows that the comparison with a page can fail.
func TestOnlyWhatVariesMayDiffer(t *testing.T) {
	for _, row := range []struct {
		command, page, printed string
		same                   bool
	}{
		{"show", "MemoryMax=67108864", "MemoryMax=67108864", true},
		{"show", "MemoryMax=67108864", "MemoryMax=33554432", false},
		{"status", "Machines: 3 alive", "Machines: 2 alive", false},
		{"wget http://api/", "this is api 2", "this is api 1", true},
		{"wget http://2.api/", "this is api 2", "this is api 1", false},
		{"volume move notes m2", "moved to m2", "moved to m1", false},
		{"volume move notes m2", "on 5c0e2b91.../10.0.0.2", "on 00000001.../10.77.0.12", true},
		{"volume move notes m2", "on 5c0e2b91.../10.0.0.2", "on 00000001.../10.77.0.11", false},
		{"events", "moved from m3 to m2", "moved from m3 to m1", true},
		{"events", "moved from m3 to m2", "moved from m1 to m2", false}, // m3 is pinned
		{"journal", "May 04 10:02:11 m1 sh[301]: 42 orders", "Dec 26 01:00:00 m2 sh[7]: 42 orders", true},
		{"journal", "May 04 10:02:11 m1 sh[301]: 42 orders", "Dec 26 01:00:00 m2 sh[7]: 41 orders", false},
	} {
		if same := walkthrough.Lacking(row.printed, walkthrough.Shown{Command: row.command, Shows: []string{row.page}},
			[]string{"m3"}) == ""; same != row.same {
			t.Errorf("%s: %q passes for %q: %v, want %v", row.command, row.printed, row.page, same, row.same)
		}
	}
}
