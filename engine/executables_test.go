package engine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/executable"
)

func TestPlacementByTheProgram(t *testing.T) {
	const (
		app     = "unit app.service launched Program=/opt/run\n"
		nobody  = "has m1\nhas m2\nhas m3\n"
		onM3    = nobody + "has m3 /opt/run\n"
		runs    = "observed m3 app.service active\n"
		updated = "unit app.service launched g2 Program=/opt/next"
	)
	for _, c := range []struct {
		name  string
		steps []string
		want  string // … stands for any text
	}{
		{"it goes to its program", []string{app, onM3}, "m3/app"},
		{"a program that no machine has", []string{app, nobody}, "m1/app"},
		{"a drain leaves it", []string{app, onM3, runs + "drain m3"}, "m3/app | …lacks the program /opt/run, which is on m3…"},
		{"until another machine has it", []string{app, onM3, runs + "drain m3", "has m2 /opt/run", "observed m3 app.service inactive gone"}, "m2/app"},
		{"it fails over to a machine that has it", []string{app, onM3, "has m2 /opt/run", "dies m3"}, "m2/app"},
		{"and to no other", []string{app, onM3, "dies m3"}, "m3/app | …lacks the program…"},
		{"a program that is being replaced stops nothing", []string{app, onM3, runs, "has m3\nhas m1 /opt/run"}, "m3/app"},
		{"an update stays if its program is nowhere", []string{app, onM3, runs + updated, nobody}, "m3/app"},
		{"or only where it can't go", []string{"machine m2 cordoned\n" + app, onM3, runs + updated, "has m1\nhas m3\nhas m2 /opt/next"}, "m3/app"},
		{"a stopped unit starts where its program is now", []string{
			"unit app.service loaded Program=/opt/run", nobody, onM3, "unit app.service launched g2 Program=/opt/run",
		}, "m3/app"},
		{"a follower may install it", []string{app + "unit z.service launched MachineOf=app.service", onM3}, "m1/app | m1/z"},
		{"the shell asks nothing", []string{"unit app.service launched Program=/bin/sh"}, "m1/app"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, threeProbing)
			settled(w, c.steps...)
			if got := w.places(); !matchesGaps(got, c.want) {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func TestCommonProgramsCostNoRecord(t *testing.T) {
	story(t, nil, step{
		given: "machine m1\nunit a.service launched Program=/usr/bin/nsrun\nunit b.service launched Program=sh",
		want:  "put assignments/m1/a.service launched g1\nput assignments/m1/b.service launched g1",
	})
}

func TestProgramsCrowdOutNoDevice(t *testing.T) {
	w := newWorld(t, "machine m1")
	for i := range registry.ProbesMax + 1 {
		w.say(fmt.Sprintf("unit a@%04d.service launched Program=/opt/%%i", i))
	}
	settled(w, "", "has m1", "unit hub.service launched Device=/dev/x", "has m1 /dev/x")
	probes := len(w.records(registry.Prefix(registry.ProbesPrefix)))
	if got := w.places(); probes != executable.ProbedMax+1 || !strings.HasSuffix(got, "m1/a@1000 | m1/hub") {
		t.Errorf("%d probes, and %s", probes, got[len(got)-200:])
	}
}
