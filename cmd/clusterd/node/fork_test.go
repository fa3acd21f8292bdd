package node

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestOfTwoRegistriesTheOlderYields(t *testing.T) {
	member := func(m registry.MachineID, added registry.Revision) registry.Record {
		return registry.Record{Key: registry.MemberKey(m), Created: added}
	}
	for _, test := range []struct {
		name   string
		theirs []registry.Record
		want   bool
	}{
		{"the cluster grows", []registry.Record{member("m1", 50), member("m2", 90)}, false},
		{"another has taken over", []registry.Record{member("m2", 90)}, true},
		{"and has taken this one in again", []registry.Record{member("m1", 120), member("m2", 90)}, true},
		{"the other one was set back", []registry.Record{member("m2", 5)}, false},
		{"it has no members", nil, false},
	} {
		if got := wentOnWithout(test.theirs, "m1", 50); got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}
