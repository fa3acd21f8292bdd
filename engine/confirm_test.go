package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/state"
)

// confirmers runs the engine for a while, and lists for whom each dataset confirms.
func (w *groupWorld) confirmers() string {
	for range 10 {
		w.answer()
		w.now = w.now.Add(2 * time.Second)
		w.feed(w.x, w.now)
		w.carryOut(w.x.decided(w.now))
	}
	var lines []string
	for _, name := range state.SortedKeys(w.datasets()) {
		if d := w.datasets()[name]; len(d.ConfirmsFor) > 0 {
			lines = append(lines, strings.ReplaceAll(fmt.Sprint(d.Volumes, d.ConfirmsFor), ".service", ""))
		}
	}
	return strings.Join(lines, "; ")
}

func TestDatasetsConfirmForTheRoutedUnitsOfTheirApplication(t *testing.T) {
	const (
		db   = "unit db.service launched g1 set:shop Copies=2 Volume=base\n"
		web  = "unit web.service launched g1 set:shop Confirm=a.org\n"
		bare = "unit web.service launched g1 set:shop Route=a.org"
	)
	for name, steps := range map[string][]string{ // pairs of what happens, and what the records say then
		"no option":                            {db + "unit web.service launched g1 set:shop Route=a.org", ""},
		"by default":                           {db + bare + " by-default", "[base] [web]"},
		"the default comes without a new file": {db + bare, "", bare + " by-default", "[base] [web]"},
		"by default without a set": {"unit app.service launched g1 Copies=2 Volume=base Route=a.org by-default\n" +
			"unit far.service launched g1 Route=b.org by-default", "[base] [app]"},
		"one set":               {db + web, "[base] [web]"},
		"the database is later": {web, "", db, "[base] [web]"},
		"the route is later":    {db, "", web, "[base] [web]"},
		"two datasets":          {db + web + "unit files.service launched g1 set:shop Copies=2 Volume=up", "[base] [web]; [up] [web]"},
		"another set's data":    {db + web + "unit blog.service launched g1 set:blog Copies=2 Volume=posts", "[base] [web]"},
		"no standby":            {"unit db.service launched g1 set:shop Copies=1 Volume=base\n" + web, ""},
		"its own volume":        {"unit app.service launched g1 Copies=2 Volume=base Confirm=a.org", "[base] [app]"},
		"its own group": {groupDB + "unit web.service launched g1 MachineOf=db.service Confirm=a.org\nunit far.service launched g1 Confirm=b.org",
			"[base] [web]"},
		"the newest file counts": {db + "unit web.service launched g1 set:shop Route=a.org", "",
			"unit web.service launched g2 set:shop Nice=1 Confirm=a.org was:Route=a.org", "[base] [web]",
			"unit web.service launched g3 set:shop Route=a.org was:Confirm=a.org", ""},
		"a rename":              {db + web, "[base] [web]", "unit web.service gone g2 set:shop Confirm=a.org\nunit www.service launched g1 set:shop Confirm=a.org", "[base] [www]"},
		"another set":           {db + web, "[base] [web]", "unit web.service launched g1 set:blog Confirm=a.org", ""},
		"the last Copies= goes": {db + web, "[base] [web]", "unit db.service launched g2 set:shop Volume=base", ""},
		"instances are in their template's set": {db + "unit web@.service inactive set:shop Confirm=a.org\nunit web@1.service launched g1 Confirm=a.org", "[base] [web@1]",
			"unit web@2.service launched g1 Confirm=a.org", "[base] [web@1 web@2]",
			"unit web@.service inactive set:blog Confirm=a.org", ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newGroupWorld(t, "")
			for i := 0; i < len(steps); i += 2 {
				w.say(steps[i])
				if got := w.confirmers(); got != steps[i+1] {
					t.Fatalf("after %q: got %q, want %q", steps[i], got, steps[i+1])
				}
				clear(w.known)
				w.x = w.index(nil)
				w.feed(w.x, w.now)
				w.carryOut(w.x.decided(w.now))
				for name, d := range w.datasets() {
					if (len(d.ConfirmsFor) > 0) != strings.Contains(steps[i+1], "["+d.Volumes[0]+"]") {
						t.Fatalf("after %q, a new leader's first pass gives %s to %v", steps[i], name, d.ConfirmsFor)
					}
				}
			}
		})
	}
}

func TestDatasetConfirmsUntilItsUnitHasStopped(t *testing.T) {
	for _, target := range []string{"inactive", "gone"} {
		w := newGroupWorld(t, "")
		w.say("unit db.service launched g1 set:shop Copies=2 Volume=base\nunit web.service launched g1 set:shop Copies=2 Volume=up Confirm=a.org")
		w.confirmers()
		w.say("unit db.service " + target + " g2 set:shop Copies=2 Volume=base")
		for range 3 { // its machine does not answer yet
			w.feed(w.x, w.now)
			w.carryOut(w.x.decided(w.now))
		}
		if d := w.datasets()["base"]; len(d.ConfirmsFor) == 0 {
			t.Errorf("%s: answers don't wait for a database that still runs: %v", target, d)
		}
		if got := w.confirmers(); got != "[up] [web]" {
			t.Errorf("%s: after its stop: %q", target, got)
		}
	}
}
