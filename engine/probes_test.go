package engine

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/controller/probe"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
)

func (w *world) findings(id registry.MachineID, words []string) {
	f := &registry.Findings{}
	for _, rec := range w.records(registry.Prefix(registry.ProbesPrefix)) {
		f.Answered = max(f.Answered, int64(rec.Created))
	}
	for _, word := range words {
		subject, finding, _ := strings.Cut(word, ":")
		f.Set(subject, map[string]registry.Finding{
			"": registry.FindingPresent, "empty": registry.FindingEmpty, "unknown": registry.FindingUnknown,
		}[finding])
	}
	w.put(registry.FindingsKey(id), f)
}

const threeProbing = "machine m1\nmachine m2\nmachine m3\n"

// settled returns the index after each step was said, and had a minute to take effect. Answers come at once.
func settled(w *world, steps ...string) *index {
	x, now := w.index(nil), start
	for i, given := range steps {
		w.say(given)
		for range 4 {
			w.feed(x, now)
			w.carryOut(x.decided(now))
			if i+1 == len(steps) || !strings.HasPrefix(steps[i+1], "has") {
				now = now.Add(20 * time.Second)
			}
		}
	}
	return x
}

// places lists where units are assigned, and then why they wait.
func (w *world) places() string {
	var lines []string
	for _, rec := range w.records(registry.Prefix(registry.AssignmentsPrefix)) {
		if a, _ := registry.Decode[registry.Assignment](rec); a.Target != registry.Target_GONE {
			lines = append(lines, strings.TrimSuffix(strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix), ".service"))
		}
	}
	for _, rec := range w.records(registry.Prefix(registry.PendingPrefix)) {
		p, _ := registry.Decode[registry.Pending](rec)
		lines = append(lines, p.Text)
	}
	return strings.Join(lines, " | ")
}

func TestPlacementByWhatMachinesHave(t *testing.T) {
	const (
		tv      = "unit tv.service launched HostPath=/srv/a\n"
		gpu     = "unit ai.service launched Device=v.com/gpu=all\n"
		stick   = "unit hub.service launched Device=/dev/ttyUSB0:/dev/zigbee\n"
		nobody  = "has m1\nhas m2\nhas m3\n"
		onM2    = nobody + "has m2 /srv/a\n"
		copied  = "has m1 /srv/a\nvolume m2 /srv/a tv.service\nobserved m2 tv.service active\n"
		destroy = "unit tv.service gone g2 HostPath=/srv/a\n"
		gone    = "observed m2 tv.service inactive gone g2\n"
	)
	for _, c := range []struct {
		name  string
		steps []string
		want  string // … stands for any text
	}{
		{"it goes to its path", []string{tv, onM2}, "m2/tv"},
		{"content beats an empty directory", []string{tv, "has m1 /srv/a:empty\nhas m2\nhas m3 /srv/a"}, "m3/tv"},
		{"an empty directory beats none", []string{tv, nobody + "has m2 /srv/a:empty"}, "m2/tv"},
		{"a path that nobody has", []string{tv, nobody}, "m1/tv"},
		{"it waits for a machine that has not answered", []string{"dies m3\n" + tv, "has m1\nhas m2 /srv/a:empty"}, "…and m3 may have…MachineID=…"},
		{"until that is removed", []string{"dies m3\n" + tv, "has m1\nhas m2", "removed m3"}, "m1/tv"},
		{"or one is chosen", []string{"dies m3\nunit tv.service launched HostPath=/srv/a MachineID=m2", "has m1\nhas m2"}, "m2/tv"},
		{"a file system that hangs may have it", []string{tv, nobody + "has m3 /srv/a:unknown"}, "…has not reported whether it has /srv/a (m3)"},
		{"it waits for a dead machine that has it", []string{"machine m2 cordoned\n" + tv, onM2, "dies m2"}, "its data (/srv/a) is on m2, which is dead…machine remove m2"},
		{"it stays on a dead machine, though another has a copy", []string{tv, onM2, copied, "dies m2"}, "m2/tv | its data (/srv/a) is on m2, which is dead…"},
		{"also before its machine has reported the use", []string{tv, nobody, "dies m1"}, "m1/tv | its data (/srv/a) is on m1…"},
		{"and on a drained one", []string{tv, onM2, copied, "drain m2"}, "m2/tv | …drained; to move the unit…clusterctl move…"},
		{"the removal of its machine releases it", []string{tv, onM2, copied, "dies m2", "removed m2"}, "m1/tv"},
		{"an update stays", []string{tv, onM2, copied, "unit tv.service launched g2 HostPath=/srv/a Nice=1"}, "m2/tv"},
		{"it returns after destroy", []string{tv, onM2, copied, destroy, gone, tv, onM2 + "has m1 /srv/a"}, "m2/tv"},
		{"also under another name", []string{tv, onM2, copied, destroy, gone, "unit new.service launched HostPath=/srv/a", onM2 + "has m1 /srv/a"}, "m2/new"},
		{"unless the directory was moved meanwhile", []string{tv, onM2, copied, destroy, gone, tv, nobody + "has m3 /srv/a"}, "m3/tv"},
		{"a missing disk is no move",
			[]string{tv, onM2, copied, destroy, gone, "missing m2 /srv/a tv.service\n" + tv, nobody + "has m3 /srv/a"}, "m2/tv"},
		{"it is moved to a copy", []string{tv, onM2, copied, "unit tv.service launched HostPath=/srv/a wish:m1"}, "m1/tv"},
		{"also by MachineID=", []string{tv, onM2, copied, "unit tv.service launched g2 HostPath=/srv/a MachineID=m1"}, "m1/tv"},
		{"but not to an empty directory", []string{tv, onM2, "has m3 /srv/a:empty\nunit tv.service launched HostPath=/srv/a wish:m3"}, "m2/tv"},
		{"a new version goes to its new path", []string{"unit tv.service launched", "observed m1 tv.service active\nunit tv.service launched g2 HostPath=/srv/a", onM2}, "m2/tv"},
		{"units begin a path together", []string{tv + "unit z.service launched HostPath=/srv/a MachineID=m3", nobody}, "m3/tv | m3/z"},
		{"a later one joins", []string{tv, nobody, "unit z.service launched HostPath=/srv/a"}, "m1/tv | m1/z"},
		{"instances use all machines that have it", []string{"unit w@1.service launched HostPath=/srv/a\nunit w@2.service launched HostPath=/srv/a", onM2 + "has m3 /srv/a"}, "m2/w@1 | m3/w@2"},
		{"and fail over among them", []string{"unit w@1.service launched HostPath=/srv/a", onM2 + "has m3 /srv/a", "dies m2"}, "m3/w@1"},
		{"a machine's own state holds no unit", []string{"unit tv.service launched HostPath=/run/x", "has m1\nhas m2 /run/x\nhas m3 /run/x", "dies m2"}, "m3/tv"},
		{"and nobody need have it", []string{"unit tv.service launched HostPath=/run/x", nobody}, "m1/tv"},
		{"it waits for its device", []string{gpu, nobody}, "no machine fits: has no v.com/gpu=all (m1, m2, m3)"},
		{"until that appears", []string{gpu, nobody, "has m3 v.com/gpu=all"}, "m3/ai"},
		{"a device that flickers stops nothing", []string{stick, nobody + "has m2 /dev/ttyUSB0", nobody + "has m1 /dev/ttyUSB0"}, "m2/hub"},
		{"a stopped unit starts where its device is now", []string{"unit hub.service loaded Device=/dev/x", nobody + "has m2 /dev/x", nobody + "has m1 /dev/x", "unit hub.service launched g2 Device=/dev/x"}, "m1/hub"},
		{"a global unit runs where its device is", []string{"unit hub.service launched Global=yes Device=/dev/x", nobody + "has m2 /dev/x", "has m3 /dev/x"}, "m2/hub | m3/hub"},
		{"an optional device asks nothing", []string{"unit hub.service launched Device=-/dev/x"}, "m1/hub"},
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

func matchesGaps(got, want string) bool {
	parts := strings.Split(want, "…")
	rest, ok := strings.CutPrefix(got, parts[0])
	for _, part := range parts[1:] {
		if ok {
			_, rest, ok = strings.Cut(rest, part)
		}
	}
	return ok && (rest == "" || strings.HasSuffix(want, "…"))
}

// Nothing is written about a unit, or one that follows it, until machines have answered; and nothing
// is left of the probe afterwards.
func TestLifeOfAProbe(t *testing.T) {
	story(t, nil,
		step{given: "machine m1\nmachine m2\nunit a.service launched HostPath=/srv/a\nunit b.service launched MachineOf=a.service", want: "put cluster/probes//srv/a"},
		step{given: "has m1 /srv/a:empty"},
		step{given: "has m2 /srv/a", want: "put assignments/m2/a.service launched g1\nput assignments/m2/b.service launched g1"},
		step{given: "unit a.service launched g2", want: "delete cluster/probes//srv/a\nput assignments/m2/a.service launched g2"},
		step{want: "delete findings/m1\ndelete findings/m2"},
		step{after: probe.AnswerWait},
	)
}

func TestProbesHaveALimit(t *testing.T) {
	w := newWorld(t, "machine m1")
	for i := range registry.ProbesMax + 1 {
		w.say(fmt.Sprintf("unit a@%04d.service launched HostPath=/srv/%%i", i))
	}
	settled(w, "", "has m1")
	if n, got := len(w.records(registry.Prefix(registry.ProbesPrefix))), w.places(); n != registry.ProbesMax ||
		!strings.HasSuffix(got, "m1/a@0999 | no machine fits: is not asked for /srv/1000: units name more than 1000 paths and devices (m1)") {
		t.Errorf("%d probes, and %s", n, got[len(got)-200:])
	}
}

// A clone knows the answers, and a simulation asks nobody.
func TestSimulationWithProbes(t *testing.T) {
	w := newWorld(t, threeProbing)
	x := settled(w, "unit ai.service launched Device=/dev/x", "has m1\nhas m2 /dev/x\nhas m3")
	clone := x.clone()
	must(t, clone.fill(context.Background(), start))
	would, err := Prospective("spy.service", []byte("[Service]\nExecStart=/bin/true\n[X-Cluster]\nHostPath=/root/secret\n"), 0)
	must(t, err)
	for _, x := range []*index{x, clone} {
		o := x.Cluster.Simulate(placement.Scenario{Lose: []registry.MachineID{"m2"}, Add: []placement.Unit{would}})
		if len(o.Moves) != 1 || len(o.Pending) != 1 || !strings.Contains(o.Pending[0].Text, "has no /dev/x, which is on m2 (m1, m3)") {
			t.Errorf("outcome: %+v", o)
		}
	}
	if got := w.carryOut(x.decided(start.Add(time.Hour))); got != "" {
		t.Errorf("after a simulation: %s", got)
	}
}
