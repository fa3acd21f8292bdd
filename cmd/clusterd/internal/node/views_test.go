package node

import "testing"

func TestViewsComeFromOneControlMachineUntilItFails(t *testing.T) {
	for _, tt := range []struct {
		name, last string
		failed     bool
		want       string
	}{
		{"at first from itself", "", false, "b"},
		{"for other networks from the same", "c", false, "c"},
		{"after a failure from the next", "b", true, "c"},
		{"after the last from the first", "c", true, "a"},
	} {
		if got := nextAPI([]string{"c", "a", "b"}, "b", tt.last, tt.failed); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
