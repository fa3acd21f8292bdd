package registry

import "testing"

// A Finding is converted to and from a StoredFinding by its number.
func TestFindingsAreNumberedAsStored(t *testing.T) {
	for number, name := range StoredFinding_name {
		if got := Finding(number).String(); got != name {
			t.Errorf("finding %d is %s, but is stored as %s", number, got, name)
		}
	}
}
