package machinecmd

import (
	"strings"
	"testing"
)

func TestOperatorName(t *testing.T) {
	for _, c := range []struct{ user, host, want string }{
		{"ada", "laptop.example.org", "ada-laptop"},
		{"ada.lee@example.org", "Ada's Mac", "ada.lee-example.org-Ada-s-Mac"},
		{"", "ci", "admin-ci"},
		{"-../x", "", "x"},
		{strings.Repeat("a", 70), "b", strings.Repeat("a", 64)},
	} {
		if got := operatorName(c.user, c.host); got != c.want {
			t.Errorf("%q on %q: got %q, want %q", c.user, c.host, got, c.want)
		}
	}
}
