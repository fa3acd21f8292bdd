package engine

import (
	"testing"
	"time"
)

func TestAddressOfTheIngressLeavesOnlyForABetterMachine(t *testing.T) {
	const (
		m1      = "\nmachine m1 edge=1 at:192.0.2.1/24"
		m2      = "\nmachine m2 edge=1 at:192.0.2.2/24"
		enabled = "\nenabled edge=1\nunit ingress-address.service launched Address=192.0.2.53/24"
		onM1    = enabled + "\nassigned m1 ingress-address.service launched\nobserved m1 ingress-address.service active"
		leaves  = "put assignments/m1/ingress-address.service gone g1"
		takes   = "put assignments/m2/ingress-address.service launched g1"
		closed  = " closed:ingress"
		lostA   = " fails:a.test:unreachable"
		lostB   = " fails:b.test:unreachable"
	)
	stays := step{after: time.Minute}
	goes := step{after: 15 * time.Second, want: leaves}
	for name, steps := range map[string][]step{
		"closed ports":             {{given: m1 + closed + m2 + onM1}, goes},
		"no way to the instances":  {{given: m1 + lostA + m2 + onM1}, goes},
		"the other opens later":    {{given: m1 + closed + m2 + closed + onM1}, {given: m2}, goes},
		"a new one avoids m1":      {{given: m1 + closed + m2 + enabled, want: takes}},
		"a new one avoids m2":      {{given: m1 + m2 + closed + enabled, want: "put assignments/m1/ingress-address.service launched g1"}},
		"closed beats nowhere":     {{given: m2 + closed + enabled, want: takes}},
		"the open one is drained":  {{given: m1 + m2 + closed + onM1}, {given: "drain m1", want: leaves}},
		"the open one's proxy":     {{given: m1 + m2 + closed + onM1}, {given: "machine m1 proxy-down edge=1 at:192.0.2.1/24", want: leaves}},
		"all close in turn":        {{given: m1 + closed + m2 + onM1}, {after: 9 * time.Second, given: m2 + closed}, stays},
		"each lacks another route": {{given: m1 + lostA + m2 + lostB + onM1}, stays},
		"a broken application":     {{given: m1 + " fails:a.test:refused" + m2 + onM1}, stays},
		"other ports are closed":   {{given: m1 + " closed:routed" + m2 + onM1}, stays},
		"the other is elsewhere":   {{given: m1 + closed + "\nmachine m2 edge=1 at:10.0.0.2/24" + onM1}, stays},
	} {
		t.Run(name, func(t *testing.T) { story(t, nil, steps...) })
	}
}
