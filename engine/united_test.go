package engine

import (
	"slices"
	"strings"
	"testing"
)

const (
	unitedDB    = "unit db.service launched g1 set:shop Prefer=hostname=m1 Copies=2 Volume=base\n"
	unitedKeys  = "unit keys.service launched g1 set:shop Prefer=hostname=m2 Copies=2 Volume=keys\n"
	unitedWeb   = "unit web.service launched g1 set:shop Prefer=hostname=m3 Always=a.org"
	unitedApart = "[base] on m1; [keys] on m2"
	unitedBoth  = "[base keys] on m1"
)

func newUnitedWorld(t *testing.T) *groupWorld {
	w := newGroupWorld(t, "")
	w.stopped = true
	return w
}

func TestAlwaysMakesOneDataset(t *testing.T) {
	const both = unitedDB + unitedKeys
	keysWith := func(option string) string { return strings.Replace(unitedKeys, "Copies=2", "Copies=2 "+option, 1) }
	foreign := strings.Replace(unitedKeys, "set:shop", "set:blog", 1)
	for name, steps := range map[string][]string{ // pairs of what happens, and the datasets then
		"all is new":          {both + unitedWeb, unitedBoth, "drain m1", "[base keys] on m2"},
		"the option is added": {both, unitedApart, unitedWeb, unitedBoth},
		"by default": {both + "unit web.service launched g1 set:shop Route=a.org", unitedApart,
			"unit web.service launched g1 set:shop Route=a.org by-default", unitedBoth},
		"it is weakened": {both + unitedWeb, unitedBoth,
			"unit web.service launched g2 set:shop Prefer=hostname=m3 Confirm=a.org", "[base] on m1; [keys] on m1"},
		"three datasets": {both + "unit up.service launched g1 set:shop Prefer=hostname=m3 Copies=2 Volume=up",
			unitedApart + "; [up] on m3", unitedWeb, "[base keys up] on m1"},
		"only the second holder fits": {unitedDB + keysWith("MachineMetadata=hostname!=m1"), unitedApart,
			unitedWeb, "[base keys] on m2"},
		"an exempt volume": {both + unitedWeb + "+confirm-except=k*", unitedApart},
		"a store":          {unitedDB + keysWith("Quorum=kv") + unitedWeb, unitedApart},
		"another set's":    {unitedDB + foreign + unitedWeb, unitedApart},
		"it is named":      {unitedDB + foreign, unitedApart, unitedWeb + "+confirm-with=keys", unitedBoth},
		"it loses Copies=2": {unitedDB + foreign + unitedWeb + "+confirm-with=keys", unitedBoth,
			"unit keys.service launched g2 set:blog Volume=keys", unitedBoth},
	} {
		t.Run(name, func(t *testing.T) {
			w := newUnitedWorld(t)
			for step := range slices.Chunk(steps, 2) {
				w.say(step[0])
				w.becomes(step[1])
				clear(w.known) // a new leader
				w.x = w.index(nil)
				w.becomes(step[1])
			}
			w.assignment("m3", "web.service")
			if got := w.confirmers(); got == "" || strings.Contains(got, ";") == w.datasets()["base"].ConfirmsAlways {
				t.Errorf("answers wait for %q", got)
			}
		})
	}
}

func TestAlwaysNeedsNoJoinForNewVolumes(t *testing.T) {
	w := newUnitedWorld(t)
	w.stopped = false
	w.say(unitedDB + unitedKeys + unitedWeb)
	w.becomes(unitedBoth)
	w.say("unit up.service launched g1 set:shop Prefer=hostname=m3 Copies=2 Volume=up")
	w.becomes("[base keys up] on m1")
}

func TestAlwaysMovesNothingForASubmittedUnit(t *testing.T) {
	w := newUnitedWorld(t)
	w.say(unitedDB + unitedKeys + strings.Replace(unitedWeb, "launched", "inactive", 1))
	w.becomes(unitedApart)
}

func TestAlwaysSaysWhyVolumesStayApart(t *testing.T) {
	w := newUnitedWorld(t)
	w.say(unitedDB + strings.Replace(unitedKeys, "Copies=2", "Copies=2 Conflicts=db.service", 1))
	w.becomes(unitedApart)
	w.say(unitedWeb)
	w.becomes(unitedApart)
	for _, d := range w.datasets() {
		if len(d.Unjoined) != 1 || !strings.Contains(d.JoinWaits, "db.service") {
			t.Errorf("got %v", d)
		}
	}
}
