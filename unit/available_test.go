package unit_test

import (
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/unit"
)

func TestMinAvailable_Refused(t *testing.T) {
	for _, tt := range []struct{ name, value, want string }{
		{"web.service", "1", "pin:counts-instances-of-template web.service:2 MinAvailable= web.service"},
		{"web@1.service", "-1", "pin:not-number-of-instances web@1.service:2 MinAvailable=-1 100000"},
		{"web@1.service", "101%", "pin:not-number-of-instances-2 web@1.service:2 100000"},
		{"web@1.service", "100001", "pin:not-number-of-instances-3 web@1.service:2 MinAvailable=100001 100000"},
		{"web@1.service", "%", "pin:not-number-of-instances-4 web@1.service:2 100000"},
		{"web@1.service", "half", "pin:not-number-of-instances-5 web@1.service:2 MinAvailable=half 100000"},
		{"web@1.service", "1 2", "pin:has-words web@1.service:2 MinAvailable= 2"},
		{"web@1.service", "1\nGlobal=yes", "pin:in-line-and-in-line web@1.service:3 Global= 3 MinAvailable= 2"},
	} {
		if got := options(unit.Name(tt.name), "[X-Cluster]\nMinAvailable="+tt.value+"\n"); !golden.Equal(t, got, tt.want) {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.value, got, tt.want)
		}
	}
}

func TestAvailable_Of(t *testing.T) {
	for _, tt := range []struct {
		available    unit.Available
		wanted, want int
	}{
		{unit.Available{}, 5, 0},
		{unit.Available{Count: 2}, 5, 2},
		{unit.Available{Count: 9}, 5, 9},
		{unit.Available{Percent: 50}, 3, 2},
		{unit.Available{Percent: 50}, 4, 2},
		{unit.Available{Percent: 1}, 1, 1},
		{unit.Available{Percent: 100}, 7, 7},
		{unit.Available{Percent: 34}, 3, 2},
		{unit.Available{Percent: 33}, 3, 1},
		{unit.Available{Percent: 50}, 0, 0},
	} {
		if got := tt.available.Of(tt.wanted); got != tt.want {
			t.Errorf("%v of %d: got %d, want %d", tt.available, tt.wanted, got, tt.want)
		}
	}
}
