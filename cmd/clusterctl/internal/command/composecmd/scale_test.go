package composecmd

import (
	"maps"
	"testing"
)

func TestReplicaCounts(t *testing.T) {
	var counts replicaCounts
	for text, valid := range map[string]bool{"web=2": true, "db=0": true, "web": false, "=2": false, "web=-1": false, "web=two": false} {
		if err := counts.Set(text); (err == nil) != valid {
			t.Errorf("%s: got %v", text, err)
		}
	}
	if want := (replicaCounts{"web": 2, "db": 0}); !maps.Equal(counts, want) {
		t.Errorf("got %v, want %v", counts, want)
	}
}
