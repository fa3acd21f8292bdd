package engine

import (
	"testing"
)

func TestSetStaysOffControlMachines(t *testing.T) {
	const cluster = "machine m1\nmachine m2\ncontrols m1\nkeep-off shop\n"
	const pinned = "unit web.service launched g1 set:shop MachineMetadata=hostname=m1"
	for name, steps := range map[string][]step{
		"a unit of the application": {{given: cluster + "unit web.service launched g1 set:shop", want: "put assignments/m2/web.service launched g1"}},
		"one of another":            {{given: cluster + "unit web.service launched g1 set:blog", want: "put assignments/m1/web.service launched g1"}},
		"a global one":              {{given: cluster + "unit web.service launched g1 set:shop Global=yes", want: "put assignments/m2/web.service launched g1"}},
		"an instance without a set": {
			{given: cluster + "unit web@.service inactive set:shop\nunit web@1.service launched g1", want: "put assignments/m2/web@1.service launched g1"},
		},
		"a pinned one waits until the setting goes": {
			{given: cluster + pinned, want: "put pending/web.service [metadata m1; metadata m2] no machine fits: has clusterd.control=yes (m1); lacks hostname=m1 (m2)"},
			{given: "limit shop 0", want: "put assignments/m1/web.service launched g1 + delete pending/web.service"},
		},
		"a running one leaves": {
			{given: "machine m1\nmachine m2\ncontrols m1\nunit web.service launched g1 set:shop\nassigned m1 web.service launched g1\nobserved m1 web.service active g1"},
			{given: "keep-off shop", want: "put assignments/m2/web.service launched g1 + put assignments/m1/web.service gone g1"},
		},
	} {
		t.Run(name, func(t *testing.T) { story(t, nil, steps...) })
	}
}
