package restic

import "testing"

func TestLaterPrimaryOvertakes(t *testing.T) {
	own := Labels{History: "H", Cluster: "a.2", Term: Term{"db", 2, 9}}
	for _, row := range []struct {
		name, history string
		term          Term
		want          bool
	}{
		{"the same term", "H", Term{"db", 2, 9}, false},
		{"an earlier epoch", "H", Term{"db", 1, 50}, false},
		{"a later term", "H", Term{"db", 2, 10}, true},
		{"a later epoch", "H", Term{"db", 3, 1}, true},
		{"the dataset that the volume has left", "H", Term{"db-2", 2, 10}, false},
		{"an earlier volume of that name", "G", Term{"db", 2, 10}, false},
		{"no term", "H", Term{}, false},
	} {
		latest := Snapshot{Tags: Labels{History: row.history, Cluster: "a.2", Term: row.term}.tags(usage{})}
		if own.IsOvertakenBy(latest) != row.want {
			t.Errorf("%s: want %t for %s", row.name, row.want, latest.Tags)
		}
	}
}
